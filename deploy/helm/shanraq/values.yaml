# docs/reference/helm-values.md has further constraints. No value is a secret.

# The image of packaging/postgres, which has every program of the cluster.
image:
  repository: localhost/shanraq-postgres
  tag: ""  # default: the chart's appVersion
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Set this in an upgrade of its own to activate new ledger rules. No older image runs afterwards.
rulesVersion: null

# Defaults for all pods. Each role below can override them.
pods:
  annotations: {}
  labels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # `required` keeps a pod pending rather than unbalance the zones. It needs a zone label on every machine.
  zoneSpread: preferred
  storageClass: ""

# The CPU requests of all roles fit a small test cluster. Raise them for production.

# Its size cannot change after the installation.
etcd:
  replicas: 3
  cpuMillicores: 100
  memoryMi: 512
  storage: { sizeGi: 8 }

# One primary and its standbys.
postgres:
  replicas: 3
  cpuMillicores: 200
  memoryMi: 2048
  storage: { sizeGi: 16 }
  # Your own PostgreSQL instead of these pods. See docs/how-to/external-postgresql.md.
  external:
    # Each as host:port. Empty: the chart runs PostgreSQL.
    hosts: []
    # The name on its certificate, if that is not the host's. It may be the common name.
    serverName: ""
    # standbys, provider or local.
    durability: ""
    standbys: []
    flushed: 1
    # An existing Secret with `postgres-ca.pem` and the passwords `owner`, `writer` and `projector`.
    secret: ""

# Each shard has its own nodes, readers, projection and database. The number can never fall.
shards: 1

# Makes this release one site of a cluster with regions. See deploy/reference.
regions:
  own: ""
  # Two regions and a witness, each with `name`, `kind` and `network`. The first region is the initial home.
  sites: []
  # NetworkPolicy peers that cover the pods and the Prometheus of all sites.
  peers: []
  # Each pod's Service, which has a fixed address in its site's `network`.
  service:
    type: ClusterIP
    annotations: {}

# The ledger nodes that may become the writer.
node:
  replicas: 3
  cpuMillicores: 200
  memoryMi: 2048
  storage: { sizeGi: 20 }

# Read-only nodes. With autoscaling, `replicas` is the maximum.
reader:
  replicas: 0
  cpuMillicores: 100
  memoryMi: 2048
  storage: { sizeGi: 20 }

# Keeps the SQL tables.
projection:
  replicas: 0
  cpuMillicores: 100
  memoryMi: 1024

# PgBouncer for SQL clients, in front of the standbys. Its Service is `shanraq-sql`.
pooler:
  replicas: 0
  cpuMillicores: 50
  memoryMi: 256

# Puts the SQL tables on a PostgreSQL server that you operate. With regions, each has its own, as `projectionHosts` in its site.
projectionServer:
  # Each as host:port. Empty: the tables are in the journal's database.
  hosts: []
  # The name on its certificate, if that is not the host's. It may be the common name.
  serverName: ""
  # Shard N uses the database with the suffix _N.
  database: ""
  user: ""
  # The login that creates and migrates the schema. Empty: you do that.
  owner: ""
  # An existing Secret with `password`, `authorities.pem` and, with `owner`, `owner-password`.
  secret: ""
  # The span of a partition, if `owner` creates the schema. Null: 30 days.
  partitionSeconds: null
  # Rebuilds the tables when a restore or a region failover has discarded history that they hold.
  automaticRebuild: true

# The probe and the incident monitor. They run only with `monitoring.enabled`.
monitor:
  replicas: 1
  cpuMillicores: 50
  memoryMi: 256
  storage: { sizeGi: 4 }

# Lets the platform choose the pods' user, as OpenShift does. The chart's own PostgreSQL needs the image's user.
platformUser: false

# The account of the nodes that may write, for a workload identity.
serviceAccount:
  create: true
  name: shanraq
  annotations: {}

secrets:
  # An existing Secret whose entries a new cluster uses instead of generating them, such as `ledger-keys`.
  initial: ""
  # An existing Secret with the CA bundles of external services. Nodes see its entries in /outbound.
  outbound: ""

keyProvider:
  # Wraps the data keys with a transit key. Empty `address`: they are stored unwrapped in Secrets.
  vault:
    address: ""
    key: ledger
    mount: transit
    # An HTTP proxy, as http://host:port.
    proxy: ""
    allowTls12: false
    namespace: ""
    # token, approle or kubernetes.
    auth: token
    # The role ID for approle, or the name of the role for kubernetes.
    role: ""
    # Empty: the method's name.
    authMount: ""
    # The audience of the service account token, for kubernetes.
    audience: vault
    # An existing Secret with `token` (`secret-id` for approle, neither for kubernetes), and with `authorities.pem` if `privateCa` is set.
    secret: ""
    privateCa: false

# The store of the account keys, which erasure needs. The other values mean the same as in `keyProvider.vault`.
privacy:
  # https://HOST:PORT/MOUNT/NAME in Vault's key/value engine, version 2. Empty: privacy cannot be enabled.
  keyStore: ""
  # To move or remove the store of a running cluster, name its present URL here.
  previousKeyStore: ""
  proxy: ""
  allowTls12: false
  auth: token
  role: ""
  authMount: ""
  audience: vault
  secret: ""
  privateCa: false

api:
  # The URL that people open in a browser, such as https://ledger.example. Passkeys are bound to it.
  publicUrl: ""
  # An existing kubernetes.io/tls Secret for that name. Default: the cluster's own CA certifies it.
  certificateSecret: ""
  # Further names for the certificates that the cluster's CA issues.
  dnsNames: []
  clusterDomain: cluster.local
  service:
    type: ClusterIP
    annotations: {}
    loadBalancerSourceRanges: []
  # Routes the host of `publicUrl`. The controller must pass TLS through, or use it towards the nodes.
  ingress:
    enabled: false
    className: ""
    annotations: {}

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may call the API. The default is the pods of the release's namespace.
  clients:
    - podSelector: {}
  # Peers that may connect to the pooler.
  sqlClients: []
  # Peers that may read metrics: Prometheus and KEDA.
  monitoring: []
  # Peers that may reach PostgreSQL and the health endpoints: SQL clients and `shanraq cluster` commands.
  operators: []

archive:
  # The keys of the topology's [archive] table, such as `url` and `endpoint`. Empty: no backups.
  settings: {}
  # An existing Secret with `credentials`, and with `authorities.pem` if `privateCa` is set.
  secret: ""
  privateCa: false
  # The role that nodes assume with their service account, instead of using `credentials`.
  roleArn: ""
  # A Secret with the same keys and read-only credentials, for readers and the projection.
  readerSecret: ""

# Fills a new release from `archive`.
restore:
  # An existing Secret with `recovery-key`.
  secret: ""
  # Such as "2026-01-31T14:03:07Z". Empty: the end of the archive.
  at: ""
  # Needed only if the archive holds several.
  ledger: ""
  timeline: ""

# Moves the ledger of another release into this new one, for example onto a newer PostgreSQL.
moveFrom:
  # An existing Secret with that release's `keys.json`.
  secret: ""

# Raise a number to rotate once. Lowering it undoes nothing.
rotation:
  passwords: 0
  dataKey: 0
  # Distributes the new data key, but does not encrypt with it yet.
  stageOnly: false

# Needs KEDA 2.18 or later.
autoscaling:
  enabled: false
  minReaders: 0
  readsPerNode: 20000
  # Further keys of the topology's [autoscale] table, such as `mode: act`. Empty: KEDA follows the load alone.
  planner: {}

# Recommends CPU and memory requests for each role, and changes no pod. Needs the Vertical Pod Autoscaler's recommender.
verticalAutoscaler:
  enabled: false

# Needs the Prometheus Operator.
monitoring:
  enabled: false
  # The URL of the Prometheus that evaluates the rules, as http://host:port, with an optional path.
  prometheus: ""
  alertmanagers: []
  # An existing Secret for both, with `token` if `bearerToken` is set, and with `authorities.pem` if `privateCa` is.
  secret: ""
  bearerToken: false
  privateCa: false
  # The sidecars for the alerts about disks and PostgreSQL.
  exporters: true
  # The labels by which Prometheus selects PodMonitors and PrometheusRules.
  labels: {}
  dashboards:
    enabled: true
    labels:
      grafana_dashboard: "1"
    annotations: {}

# Ships every service's log, and PostgreSQL's record of SQL reads, to Elasticsearch or OpenSearch.
logs:
  # https://HOST:PORT. Empty: containers only print their logs.
  url: ""
  # An existing Secret with `credentials` as user:password if `login` is set, and with `authorities.pem` if `privateCa` is.
  secret: ""
  login: false
  privateCa: false
  proxy: ""
  allowTls12: false

rollout:
  # Upgrade although the check finds that clients would be locked out or payments refused.
  acceptChanges: false
  # Requests are observed for this long after each replaced pod.
  watchSeconds: 10
  # The limit for each step, such as the start of one pod.
  timeoutSeconds: 600
  # When certificates are renewed. Pods whose certificate changed are replaced then.
  renewalSchedule: "17 3 * * *"

# Further keys of cluster.toml, such as `traces`.
topology: {}
