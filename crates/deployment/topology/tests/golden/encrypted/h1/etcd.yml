644 root
# Written by `shanraq cluster render` from cluster.toml: change that file, not this one.
name: h1
data-dir: /var/lib/shanraq/etcd
listen-client-urls: https://192.0.2.1:2379
advertise-client-urls: https://192.0.2.1:2379
listen-peer-urls: https://192.0.2.1:2380
initial-advertise-peer-urls: https://192.0.2.1:2380
initial-cluster: h1=https://192.0.2.1:2380,h2=https://192.0.2.2:2380,h3=https://192.0.2.3:2380
initial-cluster-token: shanraq
initial-cluster-state: new
heartbeat-interval: 100
election-timeout: 1000
pre-vote: true
strict-reconfig-check: true
enable-v2: false
enable-grpc-gateway: true
auto-compaction-mode: periodic
auto-compaction-retention: 1h
quota-backend-bytes: 2147483648
logger: zap
log-level: info
bcrypt-cost: 4
cipher-suites: [TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]
client-transport-security:
  cert-file: /etc/shanraq/tls/etcd/certificate.pem
  key-file: /etc/shanraq/tls/etcd/key.pem
  client-cert-auth: true
  trusted-ca-file: /etc/shanraq/tls/authorities.pem
peer-transport-security:
  cert-file: /etc/shanraq/tls/etcd/certificate.pem
  key-file: /etc/shanraq/tls/etcd/key.pem
  client-cert-auth: true
  trusted-ca-file: /etc/shanraq/tls/authorities.pem
