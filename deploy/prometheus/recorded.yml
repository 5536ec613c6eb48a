# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
groups:
  - name: startup
    interval: 5s
    rules:
      - record: shanraq:starting_since
        expr: vector(-Inf) and (max(min_over_time(shanraq_probe_up[30s])) > 0 or time() - min(last_over_time(process_start_time_seconds[20s])) > 300) or last_over_time(shanraq:starting_since[30s]) or vector(time())
  - name: requests
    interval: 15s
    rules:
      - record: shanraq:requests:rate1m
        expr: (sum(rate(shanraq_api_requests_total{operation=~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit"}[1m])) or vector(0)) + (sum(rate(haproxy_backend_sessions_total{proxy="refused"}[1m])) or vector(0)) + (sum(rate(haproxy_backend_connection_errors_total{proxy=~"writer|nodes|http2|readers"}[1m])) or vector(0)) + (sum(rate(haproxy_backend_response_errors_total{proxy=~"writer|nodes"}[1m])) or vector(0))
        labels:
          operations: book
      - record: shanraq:requests_failed:rate1m
        expr: ((sum(rate(shanraq_api_requests_total{operation=~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit", code=~"500|503|504|internal|unavailable|deadline_exceeded|unknown|data_loss"}[1m])) or vector(0)) + (sum(rate(haproxy_backend_sessions_total{proxy="refused"}[1m])) or vector(0)) + (sum(rate(haproxy_backend_connection_errors_total{proxy=~"writer|nodes|http2|readers"}[1m])) or vector(0)) + (sum(rate(haproxy_backend_response_errors_total{proxy=~"writer|nodes"}[1m])) or vector(0))) unless on () (max_over_time(shanraq:starting_since[40s]) > time() - 300) or vector(0)
        labels:
          operations: book
      - record: shanraq:requests_slow:rate1m
        expr: sum(rate(shanraq_api_request_seconds_count{operation=~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit"}[1m])) - sum(rate(shanraq_api_request_seconds_bucket{operation=~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit", le=~"0[.]050*"}[1m]))
        labels:
          operations: book
      - record: shanraq:requests:rate1m
        expr: sum(rate(shanraq_api_requests_total{operation=~"GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance"}[1m]))
        labels:
          operations: read
      - record: shanraq:requests_failed:rate1m
        expr: (sum(rate(shanraq_api_requests_total{operation=~"GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance", code=~"500|503|504|internal|unavailable|deadline_exceeded|unknown|data_loss"}[1m]))) unless on () (max_over_time(shanraq:starting_since[40s]) > time() - 300) or vector(0)
        labels:
          operations: read
      - record: shanraq:requests_slow:rate1m
        expr: sum(rate(shanraq_api_request_seconds_count{operation=~"GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance"}[1m])) - sum(rate(shanraq_api_request_seconds_bucket{operation=~"GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance", le=~"0[.]050*"}[1m]))
        labels:
          operations: read
      - record: shanraq:requests:rate1m
        expr: sum(rate(shanraq_api_requests_total{operation!~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit|GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance|GET /v1/accounts/[{]id[}]/statement|POST /v1/accounts/[{]id[}]/statement/receipt|POST /v1/proposals/[{]id[}]/approval|GET /v1/audit/records|GET /v1/audit/blocks|GET /v1/audit/log/checkpoint|GET /v1/transfers/[{]id[}]/proof|POST /v1/payment-files/plan|POST /v1/payment-files|GET /readyz|GET /healthz|GET /healthz/deep|GET /status|Status|GET /metrics|GET /v1/activity|GET /v1/backups|GET /cluster/map|GET /cluster/settings|GET /cluster/alerts|GET /cluster/alerts/[{]name[}]|GET /cluster/logs|GET /cluster/logs/volume|GET /cluster/incidents|POST /cluster/incidents|GET /cluster/incidents/[{]id[}]|POST /cluster/incidents/[{]id[}]/steps|GET /cluster/incident-report|GET /cluster/autoscale|Feed|other"}[1m]))
        labels:
          operations: rest
      - record: shanraq:requests_failed:rate1m
        expr: (sum(rate(shanraq_api_requests_total{operation!~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit|GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance|GET /v1/accounts/[{]id[}]/statement|POST /v1/accounts/[{]id[}]/statement/receipt|POST /v1/proposals/[{]id[}]/approval|GET /v1/audit/records|GET /v1/audit/blocks|GET /v1/audit/log/checkpoint|GET /v1/transfers/[{]id[}]/proof|POST /v1/payment-files/plan|POST /v1/payment-files|GET /readyz|GET /healthz|GET /healthz/deep|GET /status|Status|GET /metrics|GET /v1/activity|GET /v1/backups|GET /cluster/map|GET /cluster/settings|GET /cluster/alerts|GET /cluster/alerts/[{]name[}]|GET /cluster/logs|GET /cluster/logs/volume|GET /cluster/incidents|POST /cluster/incidents|GET /cluster/incidents/[{]id[}]|POST /cluster/incidents/[{]id[}]/steps|GET /cluster/incident-report|GET /cluster/autoscale|Feed|other", code=~"500|503|504|internal|unavailable|deadline_exceeded|unknown|data_loss"}[1m]))) unless on () (max_over_time(shanraq:starting_since[40s]) > time() - 300) or vector(0)
        labels:
          operations: rest
      - record: shanraq:requests_slow:rate1m
        expr: sum(rate(shanraq_api_request_seconds_count{operation!~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit|GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance|GET /v1/accounts/[{]id[}]/statement|POST /v1/accounts/[{]id[}]/statement/receipt|POST /v1/proposals/[{]id[}]/approval|GET /v1/audit/records|GET /v1/audit/blocks|GET /v1/audit/log/checkpoint|GET /v1/transfers/[{]id[}]/proof|POST /v1/payment-files/plan|POST /v1/payment-files|GET /readyz|GET /healthz|GET /healthz/deep|GET /status|Status|GET /metrics|GET /v1/activity|GET /v1/backups|GET /cluster/map|GET /cluster/settings|GET /cluster/alerts|GET /cluster/alerts/[{]name[}]|GET /cluster/logs|GET /cluster/logs/volume|GET /cluster/incidents|POST /cluster/incidents|GET /cluster/incidents/[{]id[}]|POST /cluster/incidents/[{]id[}]/steps|GET /cluster/incident-report|GET /cluster/autoscale|Feed|other"}[1m])) - sum(rate(shanraq_api_request_seconds_bucket{operation!~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit|GET /v1/reconciliations|GET /v1/reconciliations/[{]id[}]|GET /v1/periods|GET /v1/periods/[{]cutoff[}]|GET /v1/payment-mapping|GET /v1/payment-files|GET /v1/payment-files/[{]id[}]|POST /v1/accounts/lookup|POST /v1/accounts/query|GET /v1/accounts/[{]id[}]|GET /v1/accounts/[{]id[}]/transfers|GET /v1/accounts/[{]id[}]/balance|POST /v1/transfers/lookup|POST /v1/transfers/query|POST /v1/transfers/states|GET /v1/transfers/scheduled|GET /v1/transfers/[{]id[}]|GET /v1/transactions/[{]id[}]|GET /v1/ledgers|GET /v1/ledgers/[{]ledger[}]/trial-balance|POST /v1/accounts/search|GET /v1/accounts/[{]id[}]/balances|GET /v1/accounts/[{]id[}]/holds|POST /v1/transfers/preview|POST /v1/transactions/preview|LookupAccounts|LookupTransfers|QueryAccounts|QueryTransfers|AccountBalance|TransferStates|ScheduledTransfers|ListLedgers|TrialBalance|GET /v1/accounts/[{]id[}]/statement|POST /v1/accounts/[{]id[}]/statement/receipt|POST /v1/proposals/[{]id[}]/approval|GET /v1/audit/records|GET /v1/audit/blocks|GET /v1/audit/log/checkpoint|GET /v1/transfers/[{]id[}]/proof|POST /v1/payment-files/plan|POST /v1/payment-files|GET /readyz|GET /healthz|GET /healthz/deep|GET /status|Status|GET /metrics|GET /v1/activity|GET /v1/backups|GET /cluster/map|GET /cluster/settings|GET /cluster/alerts|GET /cluster/alerts/[{]name[}]|GET /cluster/logs|GET /cluster/logs/volume|GET /cluster/incidents|POST /cluster/incidents|GET /cluster/incidents/[{]id[}]|POST /cluster/incidents/[{]id[}]/steps|GET /cluster/incident-report|GET /cluster/autoscale|Feed|other", le=~"1([.]0*)?"}[1m]))
        labels:
          operations: rest
  - name: hours
    interval: 2m
    rules:
      - record: shanraq:hour:probe_watched_seconds
        expr: min(increase(shanraq_probe_watched_seconds_total[1h]) and on (host) increase(shanraq_probe_watched_seconds_total[1h]) > 0.9 * scalar(max(increase(shanraq_probe_watched_seconds_total[1h]))))
      - record: shanraq:hour:probe_down_seconds
        expr: min(increase(shanraq_probe_down_seconds_total[1h]) and on (host) increase(shanraq_probe_watched_seconds_total[1h]) > 0.9 * scalar(max(increase(shanraq_probe_watched_seconds_total[1h]))))
      - record: shanraq:hour:probe_outages
        expr: min(increase(shanraq_probe_outages_total[1h]) and on (host) increase(shanraq_probe_watched_seconds_total[1h]) > 0.9 * scalar(max(increase(shanraq_probe_watched_seconds_total[1h]))))
      - record: shanraq:hour:requests
        expr: sum by (operations) (sum_over_time(shanraq:requests:rate1m[1h])) * 15
      - record: shanraq:hour:requests_failed
        expr: sum by (operations) (sum_over_time(shanraq:requests_failed:rate1m[1h])) * 15
      - record: shanraq:hour:requests_slow
        expr: sum by (operations) (sum_over_time(shanraq:requests_slow:rate1m[1h])) * 15
      - record: shanraq:hour:transfers
        expr: sum by (result) (increase(shanraq_transfers_total[1h]))
      - record: shanraq:hour:journal_append_seconds_p99
        expr: histogram_quantile(0.99, sum by (le) (rate(shanraq_journal_append_seconds_bucket[1h])))
      - record: shanraq:hour:booking_seconds
        expr: sum(rate(shanraq_api_request_seconds_sum{operation=~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit"}[1h])) / sum(rate(shanraq_api_request_seconds_count{operation=~"PUT /v1/payment-mapping|POST /v1/accounts|POST /v1/transfers|POST /v1/transfers/cancel|POST /v1/transactions|PUT /v1/ledgers/[{]ledger[}]|PUT /v1/transfers/[{]id[}]|POST /v1/transfers/[{]id[}]/refunds|POST /v1/transfers/[{]id[}]/reversal|POST /v1/transactions/[{]id[}]/reversal|PUT /v1/accounts/[{]id[}]/label|POST /v1/accounts/labels|CreateAccounts|CreateTransfers|CancelTransfers|CreateTransaction|DescribeLedger|LockImports|Submit"}[1h]))
      - record: shanraq:hour:log_lines
        expr: sum(increase(shanraq_log_lines_total{level=~"error|warn"}[1h]))
      - record: shanraq:hour:transfers_per_second
        expr: sum(rate(shanraq_transfers_total[1h]))
      - record: shanraq:hour:busy
        expr: max by (part) (rate(shanraq_part_seconds_total[1h])) or label_replace(max(1 - avg by (host) (rate(node_cpu_seconds_total{mode="idle"}[1h]))), "part", "processors", "", "")
      - record: shanraq:hour:accounts
        expr: max(shanraq_accounts)
      - record: shanraq:hour:history_rows
        expr: max(shanraq_history_rows)
      - record: shanraq:hour:targets_down
        expr: sum(1 - avg_over_time(up{standby=""}[1h]))
      - record: shanraq:hour:processor_busy
        expr: 1 - avg by (host) (rate(node_cpu_seconds_total{mode="idle"}[1h]))
      - record: shanraq:hour:memory_free_bytes
        expr: min_over_time(node_memory_MemAvailable_bytes[1h])
      - record: shanraq:hour:disk_free_bytes
        expr: min by (host, mountpoint) (min_over_time(node_filesystem_avail_bytes[1h]))
      - record: shanraq:day:processor_busy
        expr: max_over_time(shanraq:hour:processor_busy[1d:1h])
      - record: shanraq:day:requests
        expr: sum_over_time(shanraq:hour:requests[1d:1h])
      - record: shanraq:day:requests_failed
        expr: sum_over_time(shanraq:hour:requests_failed[1d:1h])
      - record: shanraq:day:requests_slow
        expr: sum_over_time(shanraq:hour:requests_slow[1d:1h])
      - record: shanraq:day:transfers
        expr: sum_over_time(shanraq:hour:transfers[1d:1h])
      - record: shanraq:day:busy
        expr: max_over_time(shanraq:hour:busy[1d:1h])
  - name: capacity
    interval: 2m
    rules:
      - record: shanraq:capacity:days_left
        expr: clamp_max(shanraq:hour:disk_free_bytes / clamp_min(-deriv(shanraq:hour:disk_free_bytes[14d:1h]) * 86400, 1), 3650) and count_over_time(shanraq:hour:disk_free_bytes[14d:1h]) >= 72
        labels:
          resource: disk
      - record: shanraq:capacity:days_left
        expr: clamp_max((1 - max_over_time(shanraq:day:processor_busy[7d:1h])) / clamp_min(deriv(shanraq:day:processor_busy[28d:1h]) * 86400, 1e-6), 3650) and count_over_time(shanraq:day:processor_busy[28d:1h]) >= 500
        labels:
          resource: processors
      - record: shanraq:capacity:days_left
        expr: clamp_max(min by (host) (shanraq:hour:memory_free_bytes and on (host) shanraq_history_rows) / scalar(clamp_min((198 * deriv(shanraq:hour:accounts[14d:1h]) + 2.4 * deriv(shanraq:hour:history_rows[14d:1h])) * 86400, 1)), 3650) and on () count_over_time(shanraq:hour:history_rows[14d:1h]) >= 72
        labels:
          resource: memory
      - record: shanraq:capacity:covariance
        expr: avg_over_time((shanraq:hour:busy * on () group_left () shanraq:hour:transfers_per_second)[14d:1h]) - avg_over_time(shanraq:hour:busy[14d:1h]) * on () group_left () avg_over_time(shanraq:hour:transfers_per_second[14d:1h])
      - record: shanraq:capacity:busy_per_transfer
        expr: (shanraq:capacity:covariance > 0) / on () group_left () stdvar_over_time(shanraq:hour:transfers_per_second[14d:1h]) and shanraq:capacity:covariance ^ 2 > 0.5 * stdvar_over_time(shanraq:hour:busy[14d:1h]) * on () group_left () stdvar_over_time(shanraq:hour:transfers_per_second[14d:1h]) and count_over_time(shanraq:hour:busy[14d:1h]) >= 72
      - record: shanraq:capacity:transfers_per_second
        expr: (1 - avg_over_time(shanraq:hour:busy[14d:1h])) / shanraq:capacity:busy_per_transfer + on () group_left () avg_over_time(shanraq:hour:transfers_per_second[14d:1h])
      - record: shanraq:capacity:writer_days_left
        expr: min(0 * ((0.8 - max_over_time(shanraq:day:busy{part!="processors"}[7d:1h])) <= 0) or clamp_max((0.8 - max_over_time(shanraq:day:busy{part!="processors"}[7d:1h])) / clamp_min(deriv(shanraq:day:busy{part!="processors"}[28d:1h]) * 86400, 1e-6), 3650) and count_over_time(shanraq:day:busy{part!="processors"}[28d:1h]) >= 500)
