---
# A host's files and secrets, until its installation has succeeded.
shanraq_bundle: /root/shanraq.host
shanraq_new_hosts: "{{ ansible_play_batch | map('extract', hostvars) | selectattr('shanraq_is_new') | map(attribute='inventory_hostname') }}"
