644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
apiVersion: 1
datasources:
  - name: shanraq at h1
    uid: shanraq-h1
    type: prometheus
    access: proxy
    url: https://192.0.2.1:9090
    jsonData:
      manageAlerts: true
      prometheusType: Prometheus
      timeInterval: 15s
      tlsAuth: true
      tlsAuthWithCACert: true
    secureJsonData:
      tlsCACert: $__file{/etc/grafana/authorities.pem}
      tlsClientCert: $__file{/etc/grafana/certificate.pem}
      tlsClientKey: $__file{/etc/grafana/key.pem}
