644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
apiVersion: 1
datasources:
  - name: shanraq at h1
    uid: shanraq-h1
    type: prometheus
    access: proxy
    url: http://192.0.2.1:9090
    jsonData:
      manageAlerts: true
      prometheusType: Prometheus
      timeInterval: 15s
