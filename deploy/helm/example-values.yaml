# A production cluster with every feature of the chart. Replace the names and addresses with your own.
image:
  repository: localhost/shanraq-postgres
  tag: "1"
  pullSecrets: [registry]

pods:
  nodeSelector: { pool: ledger }
  tolerations: [{ key: pool, value: ledger, effect: NoSchedule }]
  annotations: { cluster-autoscaler.kubernetes.io/safe-to-evict: "false" }
  priorityClassName: ledger
  zoneSpread: required
  storageClass: standard

etcd: { cpuMillicores: 500 }
postgres:
  cpuMillicores: 2000
  memoryMi: 8192
  storage: { sizeGi: 100, expandToGi: 200 }
  pods: { storageClass: fast }
node: { cpuMillicores: 2000, memoryMi: 4096 }
reader: { replicas: 4, cpuMillicores: 1000 }
projection: { replicas: 2, cpuMillicores: 500 }
projectionServer: { hosts: ["localhost:6543"], database: books, user: projector, owner: shanraq_owner, secret: books }
monitor: { replicas: 2 }

secrets: { initial: ledger-keys }

privacy: { keyStore: "https://127.0.0.1:8200/accounts/main", secret: key-store, privateCa: true }

api:
  publicUrl: https://localhost
  certificateSecret: ledger-tls
  service: { type: LoadBalancer, loadBalancerSourceRanges: [192.0.2.0/24] }
  ingress:
    enabled: true
    className: haproxy
    annotations: { haproxy.org/ssl-passthrough: "true" }

logs: { url: "https://127.0.0.1:9200", secret: log-store, login: true, privateCa: true }

networkPolicy:
  clients:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: payments } }
      podSelector: { matchLabels: { app: gateway } }
  monitoring:
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
    - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: keda } }

archive:
  settings:
    url: s3://bank-ledger/main
    endpoint: https://127.0.0.1:9000
  secret: archive
  privateCa: true

autoscaling: { enabled: true, minReaders: 1, planner: { mode: act, time_zone: Asia/Almaty } }
verticalAutoscaler: { enabled: true }

monitoring:
  enabled: true
  prometheus: http://127.0.0.1:9090
  alertmanagers: ["http://127.0.0.1:9093"]
  labels: { release: prometheus }
