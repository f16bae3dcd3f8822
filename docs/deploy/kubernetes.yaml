# Whole clusters of Limpet as pods, with their sessions in Redis: docs/stores.md. Before it:
#   kubectl create secret generic shop --from-file=session-keys --from-literal=redis-password="$(openssl rand -hex 24)"
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
  labels: { app: shop }
spec:
  replicas: 2
  selector:
    matchLabels: { app: shop }
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app: shop }
    spec:
      automountServiceAccountToken: false
      # Else a Service called limpet would set LIMPET_PORT.
      enableServiceLinks: false
      # The pause container reaps what a killed node leaves behind.
      shareProcessNamespace: true
      # Covers the 5 s of preStop, LIMPET_STOP_TIMEOUT for running requests, and 10 s for the app's own shutdown.
      terminationGracePeriodSeconds: 50
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: shop }
      initContainers:
        # Limpet takes keys only from a file of its own user that nobody else can read; a mounted secret is root's.
        - name: keys
          image: &image registry.example/shop:1
          command: [install, -m, '600', /run/secrets/shop/session-keys, /run/limpet/session-keys]
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secret, mountPath: /run/secrets/shop, readOnly: true }
            - { name: run, mountPath: /run/limpet }
      containers:
        - name: shop
          image: *image
          env:
            - { name: LIMPET_NODES, value: '2' }
            - { name: LIMPET_LOG, value: raw }
            - { name: LIMPET_STOP_TIMEOUT, value: 35s }
            # With cgroup v2 the kernel kills the whole container at its memory limit, so a node is restarted well before.
            # Two nodes, the supervisor, the balancer and the volume "run" have to fit into limits.memory.
            - { name: LIMPET_MAX_MEMORY, value: 300M }
            - name: REDIS_PASSWORD
              valueFrom:
                secretKeyRef: { name: shop, key: redis-password }
            - { name: LIMPET_STORE, value: 'redis://:$(REDIS_PASSWORD)@redis:6379' }
            - { name: LIMPET_SECRET_FILE, value: /run/limpet/session-keys }
            - { name: LIMPET_ALL_MACHINES, value: 'true' }
            - { name: LIMPET_TRUST_PROXY, value: uniquelocal }
            # The kubelet and Prometheus come from outside the pod. Changing anything needs a token, which stays inside.
            - { name: LIMPET_ADMIN_HOST, value: 0.0.0.0 }
            - { name: LIMPET_ADMIN_PLAIN, value: 'true' }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: admin, containerPort: 9090 }
          startupProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 1
            failureThreshold: 60
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 2
            failureThreshold: 2
          # The supervisor answers. It looks after the nodes itself: no pod is restarted for one of them.
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Requests still arrive until every proxy has removed this pod from its endpoints.
            preStop:
              exec: { command: [sleep, '5'] }
          resources:
            requests: { cpu: '1', memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext: *confined
          volumeMounts:
            - { name: run, mountPath: /run/limpet }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secret
          secret: { secretName: shop, defaultMode: 288 } # 0440
        # Without LIMPET_STORE the sessions are here: then make it a persistentVolumeClaim instead.
        - name: run
          emptyDir: { medium: Memory, sizeLimit: 64Mi }
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
  # The same client comes to the same pod while it lives, which has the session in memory. Without it everything works, too.
  sessionAffinity: ClientIP
---
# Each pod by its own address: for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: shop-pods
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: admin, port: 9090, targetPort: admin }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
---
# The admin port shows the state of the cluster: to Prometheus only, and to the kubelet, which no policy keeps out.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: shop
spec:
  podSelector:
    matchLabels: { app: shop }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: http }]
    - ports: [{ port: admin }]
      from:
        # Change both to match your Prometheus. Keep them in one item: as two, they would admit the whole namespace.
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: monitoring }
          podSelector:
            matchLabels: { app.kubernetes.io/name: prometheus }
---
# One Redis with its data on disk. For three masters with replicas, a chart or an operator of your choice, and ?cluster in LIMPET_STORE.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
spec:
  serviceName: redis
  selector:
    matchLabels: { app: redis }
  template:
    metadata:
      labels: { app: redis }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: redis
          image: redis:8-bookworm
          env:
            - name: REDIS_PASSWORD
              valueFrom:
                secretKeyRef: { name: shop, key: redis-password }
          command: [redis-server]
          args: [--requirepass, $(REDIS_PASSWORD), --dir, /data, --appendonly, 'yes', --maxmemory, 512mb, --maxmemory-policy, noeviction]
          ports:
            - { name: redis, containerPort: 6379 }
          readinessProbe:
            tcpSocket: { port: redis }
          resources:
            requests: { cpu: 250m, memory: 768Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 2Gi }
---
apiVersion: v1
kind: Service
metadata:
  name: redis
spec:
  clusterIP: None
  selector: { app: redis }
  ports:
    - { name: redis, port: 6379 }
