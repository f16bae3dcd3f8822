# Alert rules for Prometheus. What to do about each: docs/monitoring.md.
groups:
  - name: limpet
    rules:
      - alert: LimpetNotSupervised
        expr: up{job="limpet"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The supervisor at {{ $labels.instance }} does not respond. Without it, running nodes serve until --orphan-timeout.
      - alert: LimpetNodeDown
        expr: limpet_node_up == 0 unless limpet_node_wanted == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has not come back for two minutes."
      - alert: LimpetBalancerDown
        expr: limpet_balancer_up == 0
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.process }} hangs or does not start, and serves nobody."
      - alert: LimpetUpstreamDown
        expr: limpet_upstream_up == 0 unless limpet_upstream_wanted == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.upstream }} in the pool {{ $labels.pool }} has been down for two minutes."
      - alert: LimpetProcessRestarts
        expr: increase(limpet_failures_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.process }} has failed {{ $value | humanize }} times within 15 minutes."
      - alert: LimpetJobFails
        expr: limpet_job_failing == 1
        labels: { severity: warning }
        annotations:
          summary: "The job {{ $labels.process }} keeps failing, or its run is overdue or has failed."
      - alert: LimpetErrors
        expr: |
          sum by (job, instance) (rate(limpet_requests_total{code=~"5.."}[5m]))
            / sum by (job, instance) (rate(limpet_requests_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests are answered with 500 or above."
      - alert: LimpetSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(limpet_response_latency_seconds_bucket[5m]))) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One request in a hundred waits longer than {{ $value | humanizeDuration }} for its response."
      - alert: LimpetLoopBlocked
        expr: limpet_event_loop_lag_seconds > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The event loop of {{ $labels.process }} is blocked for {{ $value | humanizeDuration }}."
      - alert: LimpetSessionLogFills
        expr: limpet_session_log_total_live_bytes / (limpet_session_log_limit_bytes > 0) > 0.6
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Sessions take {{ $value | humanizePercentage }} of the limit of the session log."
      - alert: LimpetSessionLogFails
        expr: limpet_session_log_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The session log of {{ $labels.node }} has been full or failing for a minute."
      - alert: LimpetSessionsLost
        expr: delta(limpet_lost_sessions[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize }} sessions were lost with their node."
      - alert: LimpetRepositoryForgets
        expr: sum by (job, instance) (increase(limpet_repository_lost_total[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize }} changes were acknowledged, and the external store does not have them."
      - alert: LimpetReplicationSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(limpet_replication_wait_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One response in a hundred waits longer than {{ $value | humanizeDuration }} for its session to be stored."
      - alert: LimpetCertificateExpiresSoon
        expr: (limpet_certificate_expiry_timestamp_seconds - time() > 0) < limpet_certificate_lifetime_seconds / 6
        labels: { severity: warning }
        annotations:
          summary: "The certificate from {{ $labels.file }} expires in {{ $value | humanizeDuration }}."
      - alert: LimpetCertificateExpired
        expr: limpet_certificate_expiry_timestamp_seconds <= time()
        labels: { severity: critical }
        annotations:
          summary: "The certificate from {{ $labels.file }} has expired, so browsers refuse the site."
