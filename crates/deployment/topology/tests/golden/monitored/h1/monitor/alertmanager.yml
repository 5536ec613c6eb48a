644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
global:
  smtp_smarthost: localhost:587
  smtp_from: shanraq@localhost
  smtp_auth_username: shanraq
  smtp_auth_password_file: /etc/shanraq/mail.password
route:
  receiver: nobody
  group_by:
    - cluster
    - alertname
  group_wait: 6s
  group_interval: 15s
  repeat_interval: 4h
  routes:
    - receiver: receiver-0
      continue: true
      matchers:
        - severity=~"page"
      routes:
        - matchers:
            - alertname=~"HostLost|ProcessDown|PostgresDown|.+Interrupted|Incident.+"
          group_by:
            - "..."
    - receiver: receiver-1
      continue: true
      matchers:
        - severity=~"page|ticket"
      routes:
        - matchers:
            - alertname=~"HostLost|ProcessDown|PostgresDown|.+Interrupted|Incident.+"
          group_by:
            - "..."
    - receiver: receiver-2
      continue: true
      matchers:
        - severity=~"notice"
      repeat_interval: 24h
      routes:
        - matchers:
            - alertname=~"HostLost|ProcessDown|PostgresDown|.+Interrupted|Incident.+"
          group_by:
            - "..."
receivers:
  - name: nobody
  - name: receiver-0
    webhook_configs:
      - url: http://127.0.0.1:8080/alerts
        send_resolved: true
        http_config:
          authorization:
            credentials_file: /etc/shanraq/webhook.token
  - name: receiver-1
    email_configs:
      - to: ops@localhost
        send_resolved: true
  - name: receiver-2
    webhook_configs:
      - url: https://localhost/notices
        send_resolved: true
