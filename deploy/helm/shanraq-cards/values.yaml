# See docs/how-to/protect-card-numbers.md. None of these values is a secret.

# The image of packaging/postgres.
image: localhost/shanraq-postgres:0.6.0
replicas: 2
# Required, such as postgresql://cards@HOST:5432/cards?sslmode=verify-full&sslrootcert=/secret/authorities.pem
databaseUrl: ""
# An existing Secret with `card-keys` and `database-password`. The vault sees all its entries in /secret.
secret: cards
# An existing kubernetes.io/tls Secret for the name shanraq-cards.NAMESPACE.svc. Monitoring needs its `ca.crt`.
certificateSecret: cards-tls
detokenizePerHour: 1000
# Such as SHANRAQ_VAULT_TOKEN_FILE: /secret/token, for a wrapped key file.
env: {}
resources:
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 128Mi }
# Lets the platform choose the pods' user, as OpenShift does.
platformUser: false
# Further fields of the pods' spec, such as `imagePullSecrets` and `nodeSelector`.
podSpec: {}
# NetworkPolicy peers that may call the vault or read its metrics. The default is the pods of the release's namespace.
clients:
  - podSelector: {}

# Needs the Prometheus Operator.
monitoring:
  enabled: false
  # The labels by which Prometheus selects PodMonitors and PrometheusRules.
  labels: {}
