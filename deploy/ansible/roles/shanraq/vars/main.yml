---
# A host's files and secrets, until its installation has succeeded.
shanraq_bundle: /root/shanraq.host
shanraq_new_hosts: "{{ ansible_play_batch | map('extract', hostvars) | selectattr('shanraq_is_new') | map(attribute='inventory_hostname') }}"
# The operator solves these after the playbook has run. During a rollback, the previous release lists them as problems.
shanraq_later_steps: NOD-0055|NOD-0058|NOD-0060
shanraq_is_serving: >-
  {{ shanraq_status.stdout | length > 0
     and (shanraq_status.stdout | from_json).problems | reject('search', shanraq_later_steps) | list | length == 0 }}
