644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
apiVersion: 1
providers:
  - name: shanraq
    folder: Shanraq
    type: file
    options:
      path: /etc/grafana/dashboards
