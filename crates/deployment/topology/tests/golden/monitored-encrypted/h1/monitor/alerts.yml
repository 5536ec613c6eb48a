644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
groups:
  - name: users
    interval: 5s
    rules:
      - alert: NobodyWrites
        expr: |-
          ((max(haproxy_backend_active_servers{proxy="writer"}) or vector(0)) < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys", alertstate="firing"}[10s])
          unless on () (last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys", alertstate="firing"}[3m]) and on () (time() - process_start_time_seconds{job="prometheus"} < 90))
          or ((max(haproxy_backend_active_servers{proxy="writer"}) or vector(0)) < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="NobodyWrites", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NobodyWrites", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 30s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: No node is accepting writes. Transfers cannot be posted.
          runbook_url: docs/runbooks/writer-lost.md
          cause_url: https://192.0.2.1:7482/alerts/NobodyWrites?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: LedgerIsDown
        expr: |-
          (max(shanraq_probe_up) < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[10s])
          unless on () (last_over_time(ALERTS{alertname=~"WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[3m]) and on () (time() - process_start_time_seconds{job="prometheus"} < 90))
          unless on () (increase(shanraq_probe_requests_total{operation="read", result="good"}[15s]) > 0)
          or (max(shanraq_probe_up) < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="LedgerIsDown", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="LedgerIsDown", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: "The ledger is down: the probe gets no response to writes and reads through the load balancer."
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/LedgerIsDown?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: AnswersAreWrong
        expr: |-
          (sum(increase(shanraq_probe_requests_total{result="wrong"}[1h])) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="AnswersAreWrong", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: The ledger returned data that differs from what the probe wrote. Do not rely on it until the cause is known.
          runbook_url: docs/runbooks/data-damaged.md
          cause_url: https://192.0.2.1:7482/alerts/AnswersAreWrong?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: WriterChanged
        expr: |-
          (max(shanraq_epoch) > max(min_over_time((shanraq_epoch > 0)[1m:5s])))
          unless on () (max_over_time(shanraq:starting_since[1m]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on (host) (time() - process_start_time_seconds{job="prometheus"} < 180 and on () (max_over_time(shanraq:starting_since[3m]) > time() - 300))
          unless on () (((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) unless (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"} offset 90s) < 1)) or (last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]) unless on (host) ALERTS{alertname="HostLost", alertstate="firing"} offset 90s))
          unless on () ((up{job="node"} < 1) unless (up{job="node"} offset 90s < 1))
          unless on () (ALERTS{alertname=~"PrimaryChanged|HostInterrupted|PostgresInterrupted"} or last_over_time(ALERTS{alertname=~"PrimaryChanged|HostInterrupted|PostgresInterrupted", alertstate="firing"}[90s]))
          or (max(shanraq_epoch) > max(min_over_time((shanraq_epoch > 0)[1m:5s]))) and ignoring (alertname, alertstate, severity) ALERTS{alertname="WriterChanged", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="WriterChanged", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: "The writer changed: another node took over, or the same node started a new term."
          runbook_url: docs/runbooks/writer-lost.md
          cause_url: https://192.0.2.1:7482/alerts/WriterChanged?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PrimaryRefusesSessions
        expr: |-
          (shanraq_primary_refuses_seconds > 5)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on () ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) unless (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"} offset 90s) < 1))
          or (shanraq_primary_refuses_seconds > 5) and ignoring (alertname, alertstate, severity) ALERTS{alertname="PrimaryRefusesSessions", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PrimaryRefusesSessions", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The node on {{ $labels.host }} cannot open new sessions on the PostgreSQL primary. Existing sessions may still work.
          runbook_url: docs/runbooks/primary-lost.md
          cause_url: https://192.0.2.1:7482/alerts/PrimaryRefusesSessions?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: WritesWaitForStandbys
        expr: |-
          (sum(patroni_quorum_standby) < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|NobodyWrites", alertstate="firing"}[10s])
          unless on () (last_over_time(ALERTS{alertname=~"LedgerIsDown|NobodyWrites", alertstate="firing"}[3m]) and on () (time() - process_start_time_seconds{job="prometheus"} < 90))
          or (sum(patroni_quorum_standby) < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="WritesWaitForStandbys", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="WritesWaitForStandbys", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 30s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: Too few standbys are acknowledging commits. Writes are blocked until one recovers.
          runbook_url: docs/runbooks/replica-lost.md
          cause_url: https://192.0.2.1:7482/alerts/WritesWaitForStandbys?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: StandbyMissing
        expr: |-
          (sum(patroni_quorum_standby) < 2)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on () last_over_time(ALERTS{alertname=~"HostLost|PostgresDown", alertstate="firing"}[90s])
          unless on () ALERTS{alertname="ProcessDown", job="patroni"}
          or (sum(patroni_quorum_standby) < 2) and ignoring (alertname, alertstate, severity) ALERTS{alertname="StandbyMissing", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="StandbyMissing", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A PostgreSQL standby is not acknowledging commits. Losing another will block writes.
          runbook_url: docs/runbooks/replica-lost.md
          cause_url: https://192.0.2.1:7482/alerts/StandbyMissing?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PrimaryChanged
        expr: |-
          (max(patroni_postgres_timeline) > max(min_over_time((patroni_postgres_timeline > 0)[1m:5s])))
          unless on () (max_over_time(shanraq:starting_since[1m]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on (host) (time() - process_start_time_seconds{job="prometheus"} < 180 and on () (max_over_time(shanraq:starting_since[3m]) > time() - 300))
          unless on () (((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) unless (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"} offset 90s) < 1)) or (last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]) unless on (host) ALERTS{alertname="HostLost", alertstate="firing"} offset 90s))
          or (max(patroni_postgres_timeline) > max(min_over_time((patroni_postgres_timeline > 0)[1m:5s]))) and ignoring (alertname, alertstate, severity) ALERTS{alertname="PrimaryChanged", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PrimaryChanged", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: "PostgreSQL failed over: another server is now the primary."
          runbook_url: docs/runbooks/primary-lost.md
          cause_url: https://192.0.2.1:7482/alerts/PrimaryChanged?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: budgets
    interval: 30s
    rules:
      - alert: RequestsFail
        expr: |-
          (((sum_over_time(shanraq:requests_failed:rate1m[1h]) / (240 * clamp_min(avg_over_time(shanraq:requests:rate1m[1h]), 10)) > 0.001440 and sum_over_time(shanraq:requests_failed:rate1m[5m]) / sum_over_time(shanraq:requests:rate1m[5m]) > 0.001440) or (sum_over_time(shanraq:requests_failed:rate1m[6h]) / (1440 * clamp_min(avg_over_time(shanraq:requests:rate1m[6h]), 10)) > 0.000600 and sum_over_time(shanraq:requests_failed:rate1m[30m]) / sum_over_time(shanraq:requests:rate1m[30m]) > 0.000600)) and sum_over_time(shanraq:requests_failed:rate1m[1m]) / sum_over_time(shanraq:requests:rate1m[1m]) > 0.000600)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (((sum_over_time(shanraq:requests_failed:rate1m[1h]) / (240 * clamp_min(avg_over_time(shanraq:requests:rate1m[1h]), 10)) > 0.001440 and sum_over_time(shanraq:requests_failed:rate1m[5m]) / sum_over_time(shanraq:requests:rate1m[5m]) > 0.001440) or (sum_over_time(shanraq:requests_failed:rate1m[6h]) / (1440 * clamp_min(avg_over_time(shanraq:requests:rate1m[6h]), 10)) > 0.000600 and sum_over_time(shanraq:requests_failed:rate1m[30m]) / sum_over_time(shanraq:requests:rate1m[30m]) > 0.000600)) and sum_over_time(shanraq:requests_failed:rate1m[1m]) / sum_over_time(shanraq:requests:rate1m[1m]) > 0.000600) and ignoring (alertname, alertstate, severity) ALERTS{alertname="RequestsFail", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RequestsFail", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 3m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: Failed {{ $labels.operations }} requests will exhaust the monthly error budget within days.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/RequestsFail?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: RequestsFailNowAndThen
        expr: |-
          ((sum_over_time(shanraq:requests_failed:rate1m[24h]) / (5760 * clamp_min(avg_over_time(shanraq:requests:rate1m[24h]), 10)) > 0.000300 and sum_over_time(shanraq:requests_failed:rate1m[2h]) / sum_over_time(shanraq:requests:rate1m[2h]) > 0.000300) or (sum_over_time(shanraq:requests_failed:rate1m[72h]) / (17280 * clamp_min(avg_over_time(shanraq:requests:rate1m[72h]), 10)) > 0.000100 and sum_over_time(shanraq:requests_failed:rate1m[6h]) / sum_over_time(shanraq:requests:rate1m[6h]) > 0.000100))
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites|RequestsFail", alertstate="firing"}[6h])
          or ((sum_over_time(shanraq:requests_failed:rate1m[24h]) / (5760 * clamp_min(avg_over_time(shanraq:requests:rate1m[24h]), 10)) > 0.000300 and sum_over_time(shanraq:requests_failed:rate1m[2h]) / sum_over_time(shanraq:requests:rate1m[2h]) > 0.000300) or (sum_over_time(shanraq:requests_failed:rate1m[72h]) / (17280 * clamp_min(avg_over_time(shanraq:requests:rate1m[72h]), 10)) > 0.000100 and sum_over_time(shanraq:requests_failed:rate1m[6h]) / sum_over_time(shanraq:requests:rate1m[6h]) > 0.000100)) and ignoring (alertname, alertstate, severity) ALERTS{alertname="RequestsFailNowAndThen", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RequestsFailNowAndThen", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The failure rate of {{ $labels.operations }} requests exceeds the SLO.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/RequestsFailNowAndThen?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: RequestsAreSlow
        expr: |-
          (((sum_over_time(shanraq:requests_slow:rate1m[1h]) / (240 * clamp_min(avg_over_time(shanraq:requests:rate1m[1h]), 10)) > 0.144000 and sum_over_time(shanraq:requests_slow:rate1m[5m]) / sum_over_time(shanraq:requests:rate1m[5m]) > 0.144000) or (sum_over_time(shanraq:requests_slow:rate1m[6h]) / (1440 * clamp_min(avg_over_time(shanraq:requests:rate1m[6h]), 10)) > 0.060000 and sum_over_time(shanraq:requests_slow:rate1m[30m]) / sum_over_time(shanraq:requests:rate1m[30m]) > 0.060000)) and sum_over_time(shanraq:requests_slow:rate1m[1m]) / sum_over_time(shanraq:requests:rate1m[1m]) > 0.060000)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (((sum_over_time(shanraq:requests_slow:rate1m[1h]) / (240 * clamp_min(avg_over_time(shanraq:requests:rate1m[1h]), 10)) > 0.144000 and sum_over_time(shanraq:requests_slow:rate1m[5m]) / sum_over_time(shanraq:requests:rate1m[5m]) > 0.144000) or (sum_over_time(shanraq:requests_slow:rate1m[6h]) / (1440 * clamp_min(avg_over_time(shanraq:requests:rate1m[6h]), 10)) > 0.060000 and sum_over_time(shanraq:requests_slow:rate1m[30m]) / sum_over_time(shanraq:requests:rate1m[30m]) > 0.060000)) and sum_over_time(shanraq:requests_slow:rate1m[1m]) / sum_over_time(shanraq:requests:rate1m[1m]) > 0.060000) and ignoring (alertname, alertstate, severity) ALERTS{alertname="RequestsAreSlow", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RequestsAreSlow", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 3m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: Slow {{ $labels.operations }} requests will exhaust the monthly latency budget within days.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/RequestsAreSlow?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: RequestsAreSlowNowAndThen
        expr: |-
          ((sum_over_time(shanraq:requests_slow:rate1m[24h]) / (5760 * clamp_min(avg_over_time(shanraq:requests:rate1m[24h]), 10)) > 0.030000 and sum_over_time(shanraq:requests_slow:rate1m[2h]) / sum_over_time(shanraq:requests:rate1m[2h]) > 0.030000) or (sum_over_time(shanraq:requests_slow:rate1m[72h]) / (17280 * clamp_min(avg_over_time(shanraq:requests:rate1m[72h]), 10)) > 0.010000 and sum_over_time(shanraq:requests_slow:rate1m[6h]) / sum_over_time(shanraq:requests:rate1m[6h]) > 0.010000))
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites|RequestsAreSlow", alertstate="firing"}[6h])
          or ((sum_over_time(shanraq:requests_slow:rate1m[24h]) / (5760 * clamp_min(avg_over_time(shanraq:requests:rate1m[24h]), 10)) > 0.030000 and sum_over_time(shanraq:requests_slow:rate1m[2h]) / sum_over_time(shanraq:requests:rate1m[2h]) > 0.030000) or (sum_over_time(shanraq:requests_slow:rate1m[72h]) / (17280 * clamp_min(avg_over_time(shanraq:requests:rate1m[72h]), 10)) > 0.010000 and sum_over_time(shanraq:requests_slow:rate1m[6h]) / sum_over_time(shanraq:requests:rate1m[6h]) > 0.010000)) and ignoring (alertname, alertstate, severity) ALERTS{alertname="RequestsAreSlowNowAndThen", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RequestsAreSlowNowAndThen", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The share of slow {{ $labels.operations }} requests exceeds the SLO.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/RequestsAreSlowNowAndThen?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: RequestsAreRefused
        expr: |-
          (sum(rate(shanraq_api_requests_total{operation!="GET /readyz", code=~"429|resource_exhausted"}[5m])) / sum(rate(shanraq_api_requests_total{operation!="GET /readyz"}[5m])) > 0.01)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (sum(rate(shanraq_api_requests_total{operation!="GET /readyz", code=~"429|resource_exhausted"}[5m])) / sum(rate(shanraq_api_requests_total{operation!="GET /readyz"}[5m])) > 0.01) and ignoring (alertname, alertstate, severity) ALERTS{alertname="RequestsAreRefused", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RequestsAreRefused", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: More than 1% of requests are rejected because of overload or rate limits.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/RequestsAreRefused?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: ledger
    interval: 5s
    rules:
      - alert: NodeBehind
        expr: |-
          (shanraq_height{standby=""} + 1 < scalar(max(shanraq_height offset 1m)))
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on (host) ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          or (shanraq_height{standby=""} + 1 < scalar(max(shanraq_height offset 1m))) and ignoring (alertname, alertstate, severity) ALERTS{alertname="NodeBehind", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NodeBehind", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The node on {{ $labels.host }} is a minute behind the others and serves stale reads.
          runbook_url: docs/runbooks/writer-lost.md
          cause_url: https://192.0.2.1:7482/alerts/NodeBehind?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: IndexBehind
        expr: |-
          (shanraq_index_lag_rows > 131072)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="IndexBehind", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The history index on {{ $labels.host }} is lagging. Writes block at a lag of 262,144 rows.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/IndexBehind?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: JournalIsSlow
        expr: |-
          (histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[5m]))) > 0.1)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on () (shanraq:requests:rate1m{operations="book"} < 5)
          or (histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[5m]))) > 0.1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="JournalIsSlow", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="JournalIsSlow", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: "The disk or network is slow: P99 commit latency is above 0.1 s, and every write waits for a commit."
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/JournalIsSlow?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: CertificateEnds
        expr: |-
          (shanraq_certificate_end_timestamp_seconds - time() < 14 * 86400)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="CertificateEnds", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A certificate on {{ $labels.host }} expires within 14 days.
          runbook_url: docs/runbooks/certificates.md
          cause_url: https://192.0.2.1:7482/alerts/CertificateEnds?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ErrorLogged
        expr: |-
          (increase(shanraq_log_lines_total{level="error"}[10m]) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ErrorLogged", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The node on {{ $labels.host }} logged an error that needs investigation.
          runbook_url: docs/runbooks/errors.md
          cause_url: https://192.0.2.1:7482/alerts/ErrorLogged?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: VersionsDiffer
        expr: |-
          (count(count by (version, rules_known) (shanraq_build_info)) > 1)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="VersionsDiffer", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Services are running different versions. An upgrade was left unfinished.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/VersionsDiffer?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: TablesAreOld
        expr: |-
          (max(shanraq_projection_lag_seconds - shanraq_projection_planned_lag_seconds or shanraq_projection_lag_seconds) > 60)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (max(shanraq_projection_lag_seconds - shanraq_projection_planned_lag_seconds or shanraq_projection_lag_seconds) > 60) and ignoring (alertname, alertstate, severity) ALERTS{alertname="TablesAreOld", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TablesAreOld", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The SQL projection is more than a minute behind the ledger, beyond its planned lag.
          runbook_url: docs/runbooks/projection.md
          cause_url: https://192.0.2.1:7482/alerts/TablesAreOld?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: NobodyMovesTheTables
        expr: |-
          (sum(shanraq_projection_active) != 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (sum(shanraq_projection_active) != 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="NobodyMovesTheTables", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NobodyMovesTheTables", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: No SQL projection is active, or more than one reports being active.
          runbook_url: docs/runbooks/projection.md
          cause_url: https://192.0.2.1:7482/alerts/NobodyMovesTheTables?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: audit
    interval: 15s
    rules:
      - alert: CriticalCaseIsOpen
        expr: |-
          (max by (kind) (shanraq_open_cases{kind=~"fork|recovery|audit_disabled|unapproved_data_key"}) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="CriticalCaseIsOpen", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: A case of the kind {{ $labels.kind }} is open. Somebody may have bypassed the controls or changed the ledger's history.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/CriticalCaseIsOpen?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: CaseIsOpen
        expr: |-
          (max by (kind) (shanraq_open_cases{kind!~"fork|recovery|audit_disabled|unapproved_data_key"}) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="CaseIsOpen", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A case of the kind {{ $labels.kind }} is open and needs a review.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/CaseIsOpen?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: TransfersAwaitReplay
        expr: |-
          (max(shanraq_transfers_awaiting_replay) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TransfersAwaitReplay", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: Holds and scheduled transfers wait until lost history is replayed, or the replay is waived.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/TransfersAwaitReplay?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: WitnessFails
        expr: |-
          (max(shanraq_audit_failing_witnesses) > 0)
          unless on () ALERTS{alertname="CriticalCaseIsOpen", kind="fork"}
          or (max(shanraq_audit_failing_witnesses) > 0) and ignoring (alertname, alertstate, severity) ALERTS{alertname="WitnessFails", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="WitnessFails", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A witness is not cosigning checkpoints, so it does not protect the newest blocks.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/WitnessFails?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: AuditRecordsWait
        expr: |-
          (shanraq_audit_backlog_seconds > 120)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on (host) last_over_time(ALERTS{alertname=~"NodeBehind|DiskNearlyFull", alertstate="firing"}[90s])
          or (shanraq_audit_backlog_seconds > 120) and ignoring (alertname, alertstate, severity) ALERTS{alertname="AuditRecordsWait", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="AuditRecordsWait", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The node on {{ $labels.host }} cannot commit its audit records. It rejects reads once 1 GiB of them is waiting.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/AuditRecordsWait?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: AuditRecordsAreMissing
        expr: |-
          (increase(shanraq_audit_lost_records_total[1h]) > 0)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (increase(shanraq_audit_lost_records_total[1h]) > 0) and ignoring (alertname, alertstate, severity) ALERTS{alertname="AuditRecordsAreMissing", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="AuditRecordsAreMissing", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: The node on {{ $labels.host }} has lost audit records, so the audit trail has a gap.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/AuditRecordsAreMissing?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: KeyFileWasRejected
        expr: |-
          (shanraq_data_key_reload_failed > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="KeyFileWasRejected", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} cannot load its key file. It is running with the previous keys and may be unable to restart.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/KeyFileWasRejected?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: KeyProviderIsFailing
        expr: |-
          (shanraq_key_provider_failing > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="KeyProviderIsFailing", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} cannot use Vault or its HSM. It keeps running, but could not load its keys after a restart.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/KeyProviderIsFailing?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: VaultTokenIsExpiring
        expr: |-
          (shanraq_vault_token_expiring > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="VaultTokenIsExpiring", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 30m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} has a Vault token that expires soon and cannot be extended.
          runbook_url: docs/runbooks/audit.md
          cause_url: https://192.0.2.1:7482/alerts/VaultTokenIsExpiring?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: compliance
    interval: 15s
    rules:
      - alert: BooksAreInconsistent
        expr: |-
          (shanraq_integrity_violated > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="BooksAreInconsistent", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: The check {{ $labels.check }} has failed on {{ $labels.host }}. That node may report wrong balances.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/BooksAreInconsistent?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: IntegrityCheckIsBehind
        expr: |-
          (shanraq_integrity_lag_seconds > 86400)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="IntegrityCheckIsBehind", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The node on {{ $labels.host }} has not checked the last day's entries against its balances.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/IntegrityCheckIsBehind?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: TablesDiffer
        expr: |-
          (max(shanraq_projection_differs) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TablesDiffer", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The SQL tables differ from the ledger, so reports may be wrong.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/TablesDiffer?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ScreeningIsBlocked
        expr: |-
          (max(shanraq_screening_blocked) > 0)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          or (max(shanraq_screening_blocked) > 0) and ignoring (alertname, alertstate, severity) ALERTS{alertname="ScreeningIsBlocked", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ScreeningIsBlocked", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: A sanctions list cannot be loaded or a rescreen does not finish. Payments are waiting or being rejected.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/ScreeningIsBlocked?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: SanctionsListIsOld
        expr: |-
          (max by (source) (shanraq_screening_list_age_seconds{source=~"ofac|ofac-consolidated|un|eu|uk|us-csl"}) > 30 * 86400)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="SanctionsListIsOld", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The sanctions list {{ $labels.source }} was last known to be current more than 30 days ago.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/SanctionsListIsOld?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ReviewIsOverdue
        expr: |-
          (max(shanraq_oldest_review_seconds) > 86400)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ReviewIsOverdue", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A payment has waited for review for more than a day. It expires after 7 days.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/ReviewIsOverdue?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ManyCasesAreOpen
        expr: |-
          (max(shanraq_compliance_open_cases) >= 50000 or max(shanraq_open_reviews) >= 5000)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ManyCasesAreOpen", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: At least 50,000 compliance cases are open, or the payments in review have reached half of their cap.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/ManyCasesAreOpen?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: TransactionMonitoringIsIncomplete
        expr: |-
          (max(increase(shanraq_aml_forgotten_payments_total[1h])) > 0 or max(increase(shanraq_aml_truncated_searches_total[1h])) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TransactionMonitoringIsIncomplete", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Transaction monitoring reached a memory or search limit, and may have missed a pattern.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/TransactionMonitoringIsIncomplete?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: TransactionMonitoringIsBehind
        expr: |-
          (max(shanraq_aml_lag_seconds) > 3600)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TransactionMonitoringIsBehind", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Transaction monitoring is more than an hour behind the ledger.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/TransactionMonitoringIsBehind?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: BreakIsOld
        expr: |-
          (max(shanraq_reconciliation_oldest_break_seconds) > 7 * 86400)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="BreakIsOld", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A difference between a bank statement and the ledger has been open for more than 7 days.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/BreakIsOld?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: BalanceIsUnexplained
        expr: |-
          (max(shanraq_reconciliation_unexplained_accounts) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="BalanceIsUnexplained", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The balance of a clearing account differs from its bank statement, and no break or note explains it.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/BalanceIsUnexplained?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: KeyStoreIsFailing
        expr: |-
          (shanraq_key_store_failing > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="KeyStoreIsFailing", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: The node on {{ $labels.host }} cannot use the key store. After a restart it cannot read or store customer text.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/KeyStoreIsFailing?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ErasureIsOverdue
        expr: |-
          (max(shanraq_erased_accounts{state="overdue"}) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ErasureIsOverdue", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The key of an erased account should have been destroyed more than a day ago.
          runbook_url: docs/runbooks/compliance.md
          cause_url: https://192.0.2.1:7482/alerts/ErasureIsOverdue?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: copies
    interval: 15s
    rules:
      - alert: ArchiveBehind
        expr: |-
          (max(shanraq_archive_lag_seconds) > 900)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ArchiveBehind", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The archive is more than 15 minutes behind. Unarchived blocks would be lost with the cluster.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/ArchiveBehind?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ArchiveWasRepaired
        expr: |-
          (sum(increase(shanraq_archive_repaired_blocks_total[1h]) > 0 or (shanraq_archive_repaired_blocks_total > 0 unless shanraq_archive_repaired_blocks_total offset 1h)))
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ArchiveWasRepaired", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The writer repaired missing or corrupt blocks in the archive. Find out what damaged the object store.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/ArchiveWasRepaired?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ArchiveKeepsFailing
        expr: |-
          (sum(increase(shanraq_archive_failures_total[30m])) > 0 unless max(shanraq_archive_lag_seconds) > 900)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ArchiveKeepsFailing", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 2h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Archive requests have been failing for two hours, so scrubbing and merging may not be running.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/ArchiveKeepsFailing?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: RecoveryBundleIsOutdated
        expr: |-
          (max(shanraq_archive_bundle_missing_keys) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RecoveryBundleIsOutdated", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: No recovery bundle in the archive has all data keys in use. A restore would require the key file.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/RecoveryBundleIsOutdated?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: BackupIsOld
        expr: |-
          (time() - max(shanraq_archive_point_timestamp_seconds != 0) > 172800)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="BackupIsOld", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The latest base backup in the archive is more than two days old. Point-in-time views would start slowly.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/BackupIsOld?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: NoBackup
        expr: |-
          (max(shanraq_archive_point_timestamp_seconds) == 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NoBackup", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 26h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The archive has had no base backup for more than a day. Point-in-time views would start slowly.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/NoBackup?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: DrillFailed
        expr: |-
          (shanraq_drill_failed > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="DrillFailed", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The restore drill on {{ $labels.host }} failed to restore the ledger from its archive.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/DrillFailed?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: DrillOverdue
        expr: |-
          (shanraq_drill_overdue_seconds > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="DrillOverdue", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 6h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: "The restore drill is overdue: restoring from the archive has not been tested recently."
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/DrillOverdue?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PostgresLogNotArchived
        expr: |-
          (increase(pg_stat_archiver_failed_count[10m]) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PostgresLogNotArchived", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: pgBackRest is failing to archive WAL on {{ $labels.host }}. WAL is filling the disk, and backups are not advancing.
          runbook_url: docs/runbooks/archive.md
          cause_url: https://192.0.2.1:7482/alerts/PostgresLogNotArchived?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: programs
    interval: 5s
    rules:
      - alert: HostLost
        expr: |-
          (max by (host) (up{host!=""}) < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          or (max by (host) (up{host!=""}) < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="HostLost", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="HostLost", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Host {{ $labels.host }} is down. Losing a second host may stop writes.
          runbook_url: docs/runbooks/host-lost.md
          cause_url: https://192.0.2.1:7482/alerts/HostLost?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ProcessDown
        expr: |-
          (up{host!=""} < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on (host) last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s])
          or (up{host!=""} < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="ProcessDown", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ProcessDown", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} is not responding.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/ProcessDown?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: EtcdWithoutLeader
        expr: |-
          (etcd_server_has_leader < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) unless (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"} offset 90s) < 1))
          unless on () (count((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1)) > 1)
          or (etcd_server_has_leader < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="EtcdWithoutLeader", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="EtcdWithoutLeader", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The etcd member on {{ $labels.host }} has no leader. Failover is impossible without one.
          runbook_url: docs/runbooks/etcd.md
          cause_url: https://192.0.2.1:7482/alerts/EtcdWithoutLeader?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: EtcdNearlyFull
        expr: |-
          (etcd_mvcc_db_total_size_in_bytes > 1.5e9)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="EtcdNearlyFull", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The etcd database on {{ $labels.host }} is nearly full. It rejects writes at 2 GiB.
          runbook_url: docs/runbooks/etcd.md
          cause_url: https://192.0.2.1:7482/alerts/EtcdNearlyFull?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PostgresDown
        expr: |-
          (pg_up < 1)
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on (host) ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          unless on (host) ALERTS{alertname="ProcessDown", job="patroni"}
          or (pg_up < 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="PostgresDown", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PostgresDown", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: PostgreSQL on {{ $labels.host }} is not accepting connections.
          runbook_url: docs/runbooks/replica-lost.md
          cause_url: https://192.0.2.1:7482/alerts/PostgresDown?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PostgresSessionsRunOut
        expr: |-
          (sum by (host) (pg_stat_activity_count) > 160)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PostgresSessionsRunOut", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: PostgreSQL on {{ $labels.host }} is using more than 160 of its 200 connections.
          runbook_url: docs/runbooks/requests.md
          cause_url: https://192.0.2.1:7482/alerts/PostgresSessionsRunOut?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PostgresTransactionTooLong
        expr: |-
          (max by (host) (pg_stat_activity_max_tx_duration) > 21600)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PostgresTransactionTooLong", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A transaction on {{ $labels.host }} has been open for six hours and prevents vacuum from freeing space.
          runbook_url: docs/runbooks/disk-full.md
          cause_url: https://192.0.2.1:7482/alerts/PostgresTransactionTooLong?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: TransactionIdsRunOut
        expr: |-
          (max by (host) (pg_transaction_ids_age) > 1e9)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="TransactionIdsRunOut", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: PostgreSQL on {{ $labels.host }} is nearing transaction ID wraparound. It stops accepting writes at 2.1 billion transactions.
          runbook_url: docs/runbooks/disk-full.md
          cause_url: https://192.0.2.1:7482/alerts/TransactionIdsRunOut?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: FilesRunOut
        expr: |-
          (process_open_fds > 0.8 * process_max_fds)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="FilesRunOut", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} is running out of file descriptors and will stop accepting connections.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/FilesRunOut?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: EtcdSnapshotIsLate
        expr: |-
          (up{job="etcd"} > 0 unless on (host) shanraq_etcd_snapshot_due_timestamp_seconds > time())
          or max without (alertname, alertstate, severity) (ALERTS{alertname="EtcdSnapshotIsLate", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The scheduled etcd snapshot on {{ $labels.host }} is late.
          runbook_url: docs/runbooks/etcd.md
          cause_url: https://192.0.2.1:7482/alerts/EtcdSnapshotIsLate?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: SqlReadersWait
        expr: |-
          (max by (host) (shanraq_pooler_wait_seconds) > 5)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="SqlReadersWait", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: SQL clients are waiting for a connection from PgBouncer on {{ $labels.host }}.
          runbook_url: docs/runbooks/balancer.md
          cause_url: https://192.0.2.1:7482/alerts/SqlReadersWait?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: interruptions
    interval: 5s
    rules:
      - alert: HostInterrupted
        expr: |-
          (count by (host) (count by (host, job) (min_over_time(up[1m]) < 1 or {__name__=~"((haproxy|patroni)_)?process_start_time_seconds"} - min_over_time({__name__=~"((haproxy|patroni)_)?process_start_time_seconds"}[1m]) > 3) and on (host, job) up{host!=""} > 0 unless on (job) up{job=~"patroni|postgres"}) > 1)
          unless on () (max_over_time(shanraq:starting_since[1m]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on (host) (time() - process_start_time_seconds{job="prometheus"} < 180 and on () (max_over_time(shanraq:starting_since[3m]) > time() - 300))
          unless on (host) ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          unless on (host) last_over_time(ALERTS{alertname=~"ProcessDown", alertstate="firing"}[90s])
          unless on () (ALERTS{alertname=~"PrimaryChanged"} or last_over_time(ALERTS{alertname=~"PrimaryChanged", alertstate="firing"}[90s]))
          or (count by (host) (count by (host, job) (min_over_time(up[1m]) < 1 or {__name__=~"((haproxy|patroni)_)?process_start_time_seconds"} - min_over_time({__name__=~"((haproxy|patroni)_)?process_start_time_seconds"}[1m]) > 3) and on (host, job) up{host!=""} > 0 unless on (job) up{job=~"patroni|postgres"}) > 1) and ignoring (alertname, alertstate, severity) ALERTS{alertname="HostInterrupted", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="HostInterrupted", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: Several services on {{ $labels.host }} restarted or were briefly unreachable.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/HostInterrupted?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: PostgresInterrupted
        expr: |-
          (patroni_postgres_running > 0 and on (host) (min_over_time(patroni_postgres_running[1m]) < 1 or patroni_postmaster_start_time - min_over_time(patroni_postmaster_start_time[1m]) > 1 or pg_checkpointer_start_time_seconds - min_over_time(pg_checkpointer_start_time_seconds[1m]) > 1))
          unless on () (max_over_time(shanraq:starting_since[1m]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on (host) (time() - process_start_time_seconds{job="prometheus"} < 180 and on () (max_over_time(shanraq:starting_since[3m]) > time() - 300))
          unless on (host) ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          unless on (host) (ALERTS{alertname=~"ProcessDown|PostgresDown|HostInterrupted"} or last_over_time(ALERTS{alertname=~"ProcessDown|PostgresDown|HostInterrupted", alertstate="firing"}[90s]))
          unless on () (ALERTS{alertname=~"PrimaryChanged"} or last_over_time(ALERTS{alertname=~"PrimaryChanged", alertstate="firing"}[90s]))
          or (patroni_postgres_running > 0 and on (host) (min_over_time(patroni_postgres_running[1m]) < 1 or patroni_postmaster_start_time - min_over_time(patroni_postmaster_start_time[1m]) > 1 or pg_checkpointer_start_time_seconds - min_over_time(pg_checkpointer_start_time_seconds[1m]) > 1)) and ignoring (alertname, alertstate, severity) ALERTS{alertname="PostgresInterrupted", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="PostgresInterrupted", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: PostgreSQL on {{ $labels.host }} restarted or was briefly down.
          runbook_url: docs/runbooks/replica-lost.md
          cause_url: https://192.0.2.1:7482/alerts/PostgresInterrupted?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ProcessInterrupted
        expr: |-
          (count by (host, job) (min_over_time(up[1m]) < 1 or {__name__=~"((haproxy|patroni)_)?process_start_time_seconds"} - min_over_time({__name__=~"((haproxy|patroni)_)?process_start_time_seconds"}[1m]) > 3) and on (host, job) up{host!=""} > 0)
          unless on () (max_over_time(shanraq:starting_since[1m]) > time() - 300)
          unless on () last_over_time(ALERTS{alertname=~"LedgerIsDown|WritesWaitForStandbys|NobodyWrites", alertstate="firing"}[90s])
          unless on (host) (time() - process_start_time_seconds{job="prometheus"} < 180 and on () (max_over_time(shanraq:starting_since[3m]) > time() - 300))
          unless on (host) ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          unless on (host) (count by (host) (count by (host, job) (min_over_time(up[1m]) < 1 or {__name__=~"((haproxy|patroni)_)?process_start_time_seconds"} - min_over_time({__name__=~"((haproxy|patroni)_)?process_start_time_seconds"}[1m]) > 3) and on (host, job) up{host!=""} > 0 unless on (job) up{job=~"patroni|postgres"}) > 1 or (ALERTS{alertname=~"HostInterrupted"} or last_over_time(ALERTS{alertname=~"HostInterrupted", alertstate="firing"}[90s])))
          unless on (host, job) (ALERTS{alertname=~"ProcessDown"} or last_over_time(ALERTS{alertname=~"ProcessDown", alertstate="firing"}[90s]))
          unless on (host, job) (up{job=~"node"} and on () (ALERTS{alertname=~"PrimaryChanged|WriterChanged"} or last_over_time(ALERTS{alertname=~"PrimaryChanged|WriterChanged", alertstate="firing"}[90s])))
          unless on (host, job) (up{job=~"patroni|postgres|projection"} and on () (ALERTS{alertname=~"PrimaryChanged"} or last_over_time(ALERTS{alertname=~"PrimaryChanged", alertstate="firing"}[90s])))
          unless on (host, job) (up{job=~"node|patroni|postgres"} and on (host) (ALERTS{alertname=~"PostgresInterrupted|PostgresDown"} or last_over_time(ALERTS{alertname=~"PostgresInterrupted|PostgresDown", alertstate="firing"}[90s])))
          or (count by (host, job) (min_over_time(up[1m]) < 1 or {__name__=~"((haproxy|patroni)_)?process_start_time_seconds"} - min_over_time({__name__=~"((haproxy|patroni)_)?process_start_time_seconds"}[1m]) > 3) and on (host, job) up{host!=""} > 0) and ignoring (alertname, alertstate, severity) ALERTS{alertname="ProcessInterrupted", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ProcessInterrupted", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} restarted or was briefly unreachable.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/ProcessInterrupted?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: hosts
    interval: 5s
    rules:
      - alert: NetworkIsSlow
        expr: |-
          (count(shanraq_member_round_trip_seconds > 0.01 and shanraq_member_round_trip_seconds > 3 * quantile_over_time(0.5, shanraq_member_round_trip_seconds[1h])))
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          or (count(shanraq_member_round_trip_seconds > 0.01 and shanraq_member_round_trip_seconds > 3 * quantile_over_time(0.5, shanraq_member_round_trip_seconds[1h]))) and ignoring (alertname, alertstate, severity) ALERTS{alertname="NetworkIsSlow", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NetworkIsSlow", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: Round trips between nodes take three times as long as usual, which slows every write.
          runbook_url: docs/runbooks/network.md
          cause_url: https://192.0.2.1:7482/alerts/NetworkIsSlow?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: NetworkLosesPackets
        expr: |-
          (count(rate(node_netstat_Tcp_RetransSegs[20s]) / rate(node_netstat_Tcp_OutSegs[20s]) > 0.01))
          unless on () (max_over_time(shanraq:starting_since[10s]) > time() - 300)
          unless on () ((max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1) or last_over_time(ALERTS{alertname=~"HostLost", alertstate="firing"}[90s]))
          or (count(rate(node_netstat_Tcp_RetransSegs[20s]) / rate(node_netstat_Tcp_OutSegs[20s]) > 0.01)) and ignoring (alertname, alertstate, severity) ALERTS{alertname="NetworkLosesPackets", alertstate="firing"}
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NetworkLosesPackets", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10s
        keep_firing_for: 20s
        labels:
          severity: notice
        annotations:
          summary: A host is retransmitting more than 1% of its TCP packets.
          runbook_url: docs/runbooks/network.md
          cause_url: https://192.0.2.1:7482/alerts/NetworkLosesPackets?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ClockIsFarOff
        expr: |-
          (abs(node_time_seconds - timestamp(node_time_seconds)) > 5 or abs(shanraq_clock_timestamp_seconds - timestamp(shanraq_clock_timestamp_seconds)) > 5)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ClockIsFarOff", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The clock on {{ $labels.host }} is off by more than 5 s. Its node may be barred from writing.
          runbook_url: docs/runbooks/clocks.md
          cause_url: https://192.0.2.1:7482/alerts/ClockIsFarOff?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: DiskFillsUp
        expr: |-
          (node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.2)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="DiskFillsUp", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 10s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Less than 20% of {{ $labels.mountpoint }} on {{ $labels.host }} is free.
          runbook_url: docs/runbooks/disk-full.md
          cause_url: https://192.0.2.1:7482/alerts/DiskFillsUp?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: DiskNearlyFull
        expr: |-
          (node_filesystem_avail_bytes / node_filesystem_size_bytes < 0.05 and node_filesystem_avail_bytes < 10e9)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="DiskNearlyFull", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: "{{ $labels.mountpoint }} on {{ $labels.host }} is nearly full. Nodes reject writes below 256 MiB of free space."
          runbook_url: docs/runbooks/disk-full.md
          cause_url: https://192.0.2.1:7482/alerts/DiskNearlyFull?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ClockIsWrong
        expr: |-
          (abs(node_timex_offset_seconds) > 0.1 or abs(min_over_time((node_time_seconds - timestamp(node_time_seconds))[2m:15s])) > 0.1)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ClockIsWrong", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The clock on {{ $labels.host }} is off by more than 100 ms. A node that is 500 ms ahead is barred from writing.
          runbook_url: docs/runbooks/clocks.md
          cause_url: https://192.0.2.1:7482/alerts/ClockIsWrong?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: MemoryRunsOut
        expr: |-
          (node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes < 0.05)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="MemoryRunsOut", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Less than 5% of the memory on {{ $labels.host }} is available.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/MemoryRunsOut?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: monitor
    interval: 15s
    rules:
      - alert: Heartbeat
        expr: |-
          (vector(1))
          or max without (alertname, alertstate, severity) (ALERTS{alertname="Heartbeat", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: heartbeat
        annotations:
          summary: Monitoring is working. This alert always fires, so that an external service can detect when it stops.
          runbook_url: docs/runbooks/monitor.md
          cause_url: https://192.0.2.1:7482/alerts/Heartbeat?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: AlertsAreNotDelivered
        expr: |-
          (rate(alertmanager_notifications_failed_total[2m]) > 0 or rate(prometheus_notifications_dropped_total[2m]) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="AlertsAreNotDelivered", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 3m
        keep_firing_for: 20s
        labels:
          severity: page
        annotations:
          summary: Alert notifications from {{ $labels.host }} are not being delivered.
          runbook_url: docs/runbooks/monitor.md
          cause_url: https://192.0.2.1:7482/alerts/AlertsAreNotDelivered?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: ConfigurationWasRejected
        expr: |-
          (alertmanager_config_last_reload_successful < 1 or prometheus_config_last_reload_successful < 1)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="ConfigurationWasRejected", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 1m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Service {{ $labels.job }} on {{ $labels.host }} rejected its new configuration. It is running with the previous one and cannot restart.
          runbook_url: docs/runbooks/monitor.md
          cause_url: https://192.0.2.1:7482/alerts/ConfigurationWasRejected?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: RulesFail
        expr: |-
          (rate(prometheus_rule_evaluation_failures_total[5m]) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="RulesFail", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Prometheus on {{ $labels.host }} is failing to evaluate some of its rules.
          runbook_url: docs/runbooks/monitor.md
          cause_url: https://192.0.2.1:7482/alerts/RulesFail?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: operations
    interval: 15s
    rules:
      - alert: IncidentServiceFails
        expr: |-
          (shanraq_incident_job_failing > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="IncidentServiceFails", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The incident service on {{ $labels.host }} cannot write its {{ $labels.what }}.
          runbook_url: docs/runbooks/incidents.md
          cause_url: https://192.0.2.1:7482/alerts/IncidentServiceFails?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: NodeHasProblem
        expr: |-
          (shanraq_problem > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="NodeHasProblem", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The node on {{ $labels.host }} has the problem {{ $labels.code }}. Its status names the cause and the remedy.
          runbook_url: docs/runbooks/problems.md
          cause_url: https://192.0.2.1:7482/alerts/NodeHasProblem?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: BackgroundTaskStuck
        expr: |-
          (shanraq_task_stuck > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="BackgroundTaskStuck", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 5m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The background task {{ $labels.task }} on {{ $labels.host }} hangs or keeps failing.
          runbook_url: docs/runbooks/restart.md
          cause_url: https://192.0.2.1:7482/alerts/BackgroundTaskStuck?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: UpdateAvailable
        expr: |-
          (max by (version) (shanraq_update_available) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="UpdateAvailable", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Shanraq {{ $labels.version }} has been released.
          runbook_url: docs/runbooks/updates.md
          cause_url: https://192.0.2.1:7482/alerts/UpdateAvailable?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: SecurityAdvisory
        expr: |-
          (max by (advisory) (shanraq_update_advisory) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="SecurityAdvisory", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The security advisory {{ $labels.advisory }} affects this version of Shanraq.
          runbook_url: docs/runbooks/updates.md
          cause_url: https://192.0.2.1:7482/alerts/SecurityAdvisory?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: UpdateFeedFails
        expr: |-
          (min(shanraq_update_feed_failing) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="UpdateFeedFails", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 6h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: No monitor can read or verify the feed of releases and advisories.
          runbook_url: docs/runbooks/updates.md
          cause_url: https://192.0.2.1:7482/alerts/UpdateFeedFails?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: WebhookIsStuck
        expr: |-
          (max(max_over_time(shanraq_webhooks_failing[1m])) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="WebhookIsStuck", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: A webhook cannot deliver an event, which holds up all its later events.
          runbook_url: docs/runbooks/webhooks.md
          cause_url: https://192.0.2.1:7482/alerts/WebhookIsStuck?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: AbuseDetected
        expr: |-
          (sum by (what) (increase(shanraq_guard_noticed_total[10m])) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="AbuseDetected", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 0s
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The nodes detected {{ $labels.what }}, which may be an attack.
          runbook_url: docs/runbooks/incidents.md
          cause_url: https://192.0.2.1:7482/alerts/AbuseDetected?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: AutoscalerNeedsAttention
        expr: |-
          (max by (flag) (shanraq_autoscale_flag{flag!="forecast_dropped"}) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="AutoscalerNeedsAttention", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The autoscaler has reported {{ $labels.flag }} for 15 minutes.
          runbook_url: docs/runbooks/capacity.md
          cause_url: https://192.0.2.1:7482/alerts/AutoscalerNeedsAttention?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
  - name: outlook
    interval: 1m
    rules:
      - alert: FullWithin30Days
        expr: |-
          (shanraq:capacity:days_left < 30)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="FullWithin30Days", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 6h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: At the current growth rate, {{ $labels.host }} will run out of {{ $labels.resource }} within 30 days.
          runbook_url: docs/runbooks/capacity.md
          cause_url: https://192.0.2.1:7482/alerts/FullWithin30Days?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: UnusualActivity
        expr: |-
          (max by (figure) (shanraq_baseline_unusual) > 0)
          or max without (alertname, alertstate, severity) (ALERTS{alertname="UnusualActivity", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 15m
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: Metric {{ $labels.figure }} deviates from its baseline for this hour in previous weeks.
          runbook_url: docs/runbooks/unusual.md
          cause_url: https://192.0.2.1:7482/alerts/UnusualActivity?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
      - alert: WriterSaturates
        expr: |-
          (time() + 86400 * (shanraq:capacity:writer_days_left < 90))
          or max without (alertname, alertstate, severity) (ALERTS{alertname="WriterSaturates", alertstate="firing"}) and on (host, job) (up < 1 or (max by (host) (up{job=~"host|node|etcd|patroni|haproxy|probe"}) < 1))
        for: 6h
        keep_firing_for: 20s
        labels:
          severity: ticket
        annotations:
          summary: The writer is expected to be saturated by {{ $value | humanizeTimestamp | reReplaceAll " .*" "" }}. Move it to a host with faster cores, or add a shard. Readers do not help.
          runbook_url: docs/runbooks/capacity.md
          cause_url: https://192.0.2.1:7482/alerts/WriterSaturates?host={{ $labels.host }}&job={{ $labels.job }}&at={{ with query "time()" }}{{ . | first | value | printf "%.0f" }}{{ end }}
