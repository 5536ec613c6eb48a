---
# Both files are on the control machine. `secrets/` is next to the topology.
shanraq_topology: "{{ inventory_dir }}/cluster.toml"
shanraq_binary: "{{ inventory_dir }}/shanraq"
# Whether an upgrade of the binary also activates its rules, after which no older binary runs.
shanraq_activate_rules: false
# How long the cluster may take to become healthy.
shanraq_health_seconds: 600
