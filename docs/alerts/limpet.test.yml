# promtool test rules docs/alerts/limpet.test.yml
rule_files: [limpet.yml]
evaluation_interval: 15s
tests:
  - name: one request in fifty fails, one in a thousand does not alarm anybody
    interval: 15s
    input_series:
      - series: limpet_requests_total{job="limpet",instance="a",node="n1",code="200",lane="fast"}
        values: 0+980x60
      - series: limpet_requests_total{job="limpet",instance="a",node="n1",code="502",lane="fast"}
        values: 0+20x60
      - series: limpet_requests_total{job="limpet",instance="b",node="n1",code="200",lane="fast"}
        values: 0+999x60
      - series: limpet_requests_total{job="limpet",instance="b",node="n1",code="503",lane="careful"}
        values: 0+1x60
    alert_rule_test:
      - { eval_time: 4m, alertname: LimpetErrors }
      - eval_time: 12m
        alertname: LimpetErrors
        exp_alerts:
          - exp_labels: { severity: critical, job: limpet, instance: a }
            exp_annotations: { summary: 2% of the requests are answered with 500 or above. }
  - name: a node that dies and comes back within its two minutes, and one that does not
    interval: 15s
    input_series:
      - series: limpet_node_up{job="limpet",instance="a",node="n1"}
        values: 1 1 0 0 0 1x20
      - series: limpet_node_up{job="limpet",instance="a",node="n2"}
        values: 1 1 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: LimpetNodeDown
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a, node: n2 }
            exp_annotations: { summary: n2 has not come back for two minutes. }
  - name: a balancer that is replaced between two scrapes, and one that hangs
    interval: 15s
    input_series:
      - series: limpet_balancer_up{job="limpet",instance="a",process="b1"}
        values: 1 1 1 0 1
      - series: limpet_balancer_up{job="limpet",instance="a",process="b2"}
        values: 1 1 0 0 0
    alert_rule_test:
      - eval_time: 45s
        alertname: LimpetBalancerDown
        exp_alerts:
          - exp_labels: { severity: critical, job: limpet, instance: a, process: b2 }
            exp_annotations: { summary: "b2 hangs or does not start, and serves nobody." }
  - name: an upstream that is down for a minute, and one that stays down
    interval: 15s
    input_series:
      - series: limpet_upstream_up{job="limpet",instance="a",pool="shop",upstream="n1"}
        values: 1 0 0 0 0 1x20
      - series: limpet_upstream_up{job="limpet",instance="a",pool="shop",upstream="n2"}
        values: 1 1 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: LimpetUpstreamDown
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a, pool: shop, upstream: n2 }
            exp_annotations: { summary: n2 in the pool shop has been down for two minutes. }
  - name: a drain, a drained upstream that is shut down, and rolling restarts alarm nobody, but crashes do
    interval: 15s
    input_series:
      - series: limpet_node_up{job="limpet",instance="a",node="n1"}
        values: 0x60
      - series: limpet_node_wanted{job="limpet",instance="a",node="n1"}
        values: 0x60
      - series: limpet_upstream_up{job="limpet",instance="a",pool="shop",upstream="n1"}
        values: 0x60
      - series: limpet_upstream_wanted{job="limpet",instance="a",pool="shop",upstream="n1"}
        values: 0x60
      - series: limpet_starts_total{job="limpet",instance="a",process="n2"}
        values: 1+1x60
      - series: limpet_failures_total{job="limpet",instance="a",process="n2"}
        values: 0x60
      - series: limpet_failures_total{job="limpet",instance="a",process="n3"}
        values: 0x10 5x50
    alert_rule_test:
      - { eval_time: 15m, alertname: LimpetNodeDown }
      - { eval_time: 15m, alertname: LimpetUpstreamDown }
      - eval_time: 15m
        alertname: LimpetProcessRestarts
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a, process: n3 }
            exp_annotations: { summary: n3 has failed 5 times within 15 minutes. }
  - name: sessions take two thirds of the session log's limit
    interval: 15s
    input_series:
      - series: limpet_session_log_total_live_bytes{job="limpet",instance="a"}
        values: 650x40
      - series: limpet_session_log_limit_bytes{job="limpet",instance="a"}
        values: 1000x40
    alert_rule_test:
      - eval_time: 8m
        alertname: LimpetSessionLogFills
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a }
            exp_annotations:
              summary: "Sessions take 65% of the limit of the session log."
  - name: a session log that is full for a moment, and for longer
    interval: 15s
    input_series:
      - series: limpet_session_log_up{node="n1",job="limpet",instance="a"}
        values: 1 0 0 1x40
      - series: limpet_session_log_up{node="n1",job="limpet",instance="b"}
        values: 1 0x40
    alert_rule_test:
      - eval_time: 8m
        alertname: LimpetSessionLogFails
        exp_alerts:
          - exp_labels: { severity: critical, job: limpet, instance: b, node: n1 }
            exp_annotations:
              summary: "The session log of n1 has been full or failing for a minute."
  - name: one answer in fifty waits for more than a second
    interval: 15s
    input_series:
      - series: limpet_response_latency_seconds_bucket{job="limpet",instance="a",node="n1",le="1"}
        values: 0+98x60
      - series: limpet_response_latency_seconds_bucket{job="limpet",instance="a",node="n1",le="2.5"}
        values: 0+100x60
      - series: limpet_response_latency_seconds_bucket{job="limpet",instance="a",node="n1",le="+Inf"}
        values: 0+100x60
    alert_rule_test:
      - eval_time: 12m
        alertname: LimpetSlow
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a }
            exp_annotations: { summary: One request in a hundred waits longer than 1.75s for its response. }
  - name: a repository has forgotten changes at one node, at another one it has lost none
    interval: 15s
    input_series:
      - series: limpet_repository_lost_total{job="limpet",instance="a",node="n1"}
        values: 0x20 4x40
      - series: limpet_repository_lost_total{job="limpet",instance="b",node="n1"}
        values: 3x60
    alert_rule_test:
      - eval_time: 10m
        alertname: LimpetRepositoryForgets
        exp_alerts:
          - exp_labels: { severity: critical, job: limpet, instance: a }
            exp_annotations:
              summary: "4 changes were acknowledged, and the external store does not have them."
  - name: of two certificates for an hour, one is renewed after 40 minutes
    interval: 1m
    input_series:
      - series: limpet_certificate_expiry_timestamp_seconds{job="limpet",instance="a",file="/etc/shop.pem"}
        values: 3600x70
      - series: limpet_certificate_lifetime_seconds{job="limpet",instance="a",file="/etc/shop.pem"}
        values: 3600x70
      - series: limpet_certificate_expiry_timestamp_seconds{job="limpet",instance="a",file="/etc/blog.pem"}
        values: 3600x39 6000x30
      - series: limpet_certificate_lifetime_seconds{job="limpet",instance="a",file="/etc/blog.pem"}
        values: 3600x70
    alert_rule_test:
      - eval_time: 49m
        alertname: LimpetCertificateExpiresSoon
      - eval_time: 51m
        alertname: LimpetCertificateExpiresSoon
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a, file: /etc/shop.pem }
            exp_annotations:
              summary: "The certificate from /etc/shop.pem expires in 9m 0s."
      - eval_time: 59m
        alertname: LimpetCertificateExpired
      - eval_time: 61m
        alertname: LimpetCertificateExpiresSoon
      - eval_time: 61m
        alertname: LimpetCertificateExpired
        exp_alerts:
          - exp_labels: { severity: critical, job: limpet, instance: a, file: /etc/shop.pem }
            exp_annotations:
              summary: "The certificate from /etc/shop.pem has expired, so browsers refuse the site."
  - name: one of two jobs fails for five minutes
    interval: 1m
    input_series:
      - series: limpet_job_failing{job="limpet",instance="a",process="j1"}
        values: 0x15
      - series: limpet_job_failing{job="limpet",instance="a",process="j2"}
        values: 0x4 1x4 0x5
    alert_rule_test:
      - eval_time: 6m
        alertname: LimpetJobFails
        exp_alerts:
          - exp_labels: { severity: warning, job: limpet, instance: a, process: j2 }
            exp_annotations:
              summary: "The job j2 keeps failing, or its run is overdue or has failed."
      - eval_time: 11m
        alertname: LimpetJobFails
