# The rows of docs/reference/deployment-forms.md. Each has:
#   topology: keys of cluster.toml
#   groups: further hosts. A group's name is its default role.
#   values: the chart's values. Default: `topology`.
#   evidence: text that the rendered files must have
#   refusals: the settings that a refusal may name
Archive:
  topology: { archive: &archive { url: "s3://bank/main", endpoint: "https://127.0.0.1:9000" } }
  values: { archive: { settings: *archive, secret: archive, privateCa: true } }
  evidence: s3://bank/main
SQL projection:
  topology: { projection: true }
  groups: { projection: {} }
  values: { projection: { replicas: 1 } }
  evidence: projector.password
SQL projection on a separate server:
  topology:
    projection: true
    projection_server:
      { hosts: &books ["localhost:6543"], database: books, user: projector, password_file: /etc/books/password, authorities: /etc/books/ca.pem,
        owner: { user: shanraq_owner, password_file: /etc/books/owner } }
  groups: { projection: {} }
  values:
    shards: 2
    projection: { replicas: 1 }
    projectionServer: &server { hosts: *books, database: books, user: projector, owner: shanraq_owner, secret: books }
  evidence: separate_server = true
Erasure, with keys in Vault:
  topology: { privacy: { key_store: &store "https://127.0.0.1:8200/accounts/main", vault_token_file: /etc/vault/token } }
  values: { reader: { replicas: 1 }, privacy: { keyStore: *store, auth: kubernetes, role: ledger, secret: vault, privateCa: true } }
  evidence: /accounts/main
Erasure, with keys in a directory:
  topology: { privacy: { key_store: /mnt/keys } }
  evidence: /mnt/keys
  refusals: [privacy.key_store]
Webhooks and traces:
  topology: &outbound { webhooks: { allow: ["https://localhost"] }, traces: { collector: "http://127.0.0.1:4317" } }
  values: { secrets: { outbound: authorities }, topology: { <<: *outbound, webhooks: { ca_file: /outbound/ca.pem } } }
  evidence: "[webhooks]"
Autoscaling planner:
  topology: { autoscale: { reads_per_node: 100 } }
  groups: { reader: {}, monitor: {} }
  values: &planner { reader: { replicas: 1 }, autoscaling: { enabled: true, planner: { mode: act } } }
  evidence: "[autoscale.policy]"
Probe and incidents: &monitoring
  groups: { monitor: {} }
  values: { monitoring: { enabled: true, prometheus: &prometheus "https://127.0.0.1:9090", secret: monitoring, bearerToken: true, privateCa: true } }
  evidence: "[incidents]"
Disk and PostgreSQL alerts:
  <<: *monitoring
  evidence: prometheus-postgres-exporter
Shards on one PostgreSQL:
  topology: { shard_layout: shared }
  groups: { added: { count: 3, shard: 1, roles: [node] } }
  values: { <<: *planner, shards: 2 }
  evidence: "[shard]"
Regions:
  topology: { regions: [{ name: east }, { name: west }, { name: third, kind: witness }] }
  groups:
    east: { region: east, roles: [global-etcd] }
    west: { region: west, roles: [global-etcd] }
    third: { region: third, roles: [global-etcd] }
    server: { count: 3, region: east, roles: [etcd, postgres, node] }
    partner: { count: 3, region: west, roles: [etcd, postgres, node] }
  values:
    <<: *planner
    shards: 2
    archive: { settings: *archive, secret: archive }
    monitoring: { enabled: true, prometheus: *prometheus }
    projection: { replicas: 1 }
    projectionServer: *server
    regions:
      own: east
      sites:
        - { name: east, network: 192.0.2.0/24 }
        - { name: west, network: 198.51.100.0/24, projectionHosts: ["localhost:6544"] }
        - { name: third, kind: witness, network: 203.0.113.0/24 }
      peers: [{ podSelector: {} }]
  evidence: "[cluster.regions]"
External PostgreSQL:
  topology: { postgres: { external: &external { hosts: ["localhost:6543"], durability: provider } } }
  groups: { server: { count: 3, roles: [etcd, node, balancer] } }
  values: { platformUser: true, postgres: { external: { <<: *external, secret: database } } }
  evidence: localhost:6543
SQL pooler:
  groups: { pooler: { roles: [pooler, balancer] } }
  values: { pooler: { replicas: 1 }, projection: { replicas: 1 }, monitoring: { enabled: true, prometheus: "http://127.0.0.1:9090" } }
  evidence: pgbouncer.ini
pgBackRest:
  topology: { pgbackrest: { repository: /mnt/backups } }
  evidence: /mnt/backups
  refusals: [pgbackrest]
Parquet export:
  topology: { parquet: { url: "file:///mnt/history" } }
  evidence: /mnt/history
  refusals: [parquet]
Log shipping:
  topology: { logs: { to: "https://127.0.0.1:9200" } }
  values: { logs: { url: "https://127.0.0.1:9200", secret: log-store, login: true, privateCa: true } }
  evidence: rsyslogd
Card vault:
  role: deploy/ansible/roles/shanraq_cards
  chart: shanraq-cards
  values: { databaseUrl: "postgresql://cards@127.0.0.1/cards", monitoring: { enabled: true } }
  evidence: cards.toml
