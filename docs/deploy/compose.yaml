# Two whole clusters of Limpet behind nginx, with their sessions in one Redis: docs/stores.md.
# Copy it to the app's folder, with Dockerfile, Dockerfile.dockerignore and nginx.conf. There:
#   mkdir -m 700 secrets && openssl rand -base64 32 | sudo install -o 1000 -m 600 /dev/stdin secrets/session-keys
#   (umask 077 && printf '\nREDIS_PASSWORD=%s\n' "$(openssl rand -hex 24)" >>.env)
#   docker compose up --build
x-shop: &shop
  build: .
  # Reaps what a killed node leaves behind.
  init: true
  environment:
    LIMPET_NODES: 2
    LIMPET_STORE: redis://:${REDIS_PASSWORD:?see the head of this file}@redis:6379
    LIMPET_SECRET_FILE: /run/secrets/session-keys
    LIMPET_ALL_MACHINES: "true"
    LIMPET_TRUST_PROXY: uniquelocal
    LIMPET_STOP_TIMEOUT: 25s
  volumes:
    # Owned by user 1000, "node" in the image, and readable for nobody else: chmod 600.
    - ./secrets/session-keys:/run/secrets/session-keys:ro
  depends_on: [redis]
  restart: unless-stopped
  # Covers LIMPET_STOP_TIMEOUT for running requests, and 10 s for the app's own shutdown.
  stop_grace_period: 35s
  read_only: true
  tmpfs:
    # Without LIMPET_STORE the sessions are here: then make it a volume instead.
    - /run/limpet:uid=1000,gid=1000,mode=0700
    - /tmp
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:9090/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
    interval: 10s
    timeout: 3s
    start_period: 20s

services:
  shop-a: *shop
  shop-b: *shop

  front:
    image: nginx:1.28-alpine
    ports: ['127.0.0.1:8080:8080']
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
    depends_on: [shop-a, shop-b]
    restart: unless-stopped

  redis:
    image: redis:8-alpine
    # Everything on disk within a second, and no session thrown away for lack of memory.
    command: [redis-server, --requirepass, '${REDIS_PASSWORD}', --appendonly, 'yes', --maxmemory, 512mb, --maxmemory-policy, noeviction]
    volumes:
      - redis:/data
    restart: unless-stopped

volumes:
  redis:
