---
# Installs a cluster, or brings a running one to its topology and binary. See docs/how-to/deploy-ansible.md.
- name: Deploy Shanraq
  hosts: shanraq
  gather_facts: false
  any_errors_fatal: true
  roles:
    - shanraq
