---
- name: Read the digest of the installed binary
  ansible.builtin.stat:
    path: "{{ shanraq_program }}"
    checksum_algorithm: sha256
  register: shanraq_installed

- name: Roll out from the control machine
  run_once: true # noqa: run-once[task]
  delegate_to: localhost
  become: false
  vars:
    shanraq_cluster: ["{{ shanraq_binary }}", cluster]
    shanraq_selection: [--topology, "{{ shanraq_topology }}"]
    shanraq_digests: "{{ ansible_play_batch | map('extract', hostvars, ['shanraq_installed', 'stat', 'checksum']) | unique }}"
    shanraq_mode: "{{ ['--dry-run'] if ansible_check_mode else [] }}"
  block:
    - name: Read the digest of the wanted binary
      ansible.builtin.stat:
        path: "{{ shanraq_binary }}"
        checksum_algorithm: sha256
        follow: true
      register: shanraq_wanted

    - name: Wait for the services of a new cluster
      ansible.builtin.command:
        argv: "{{ shanraq_cluster + ['status', '--json'] + shanraq_selection }}"
      register: shanraq_status
      until: shanraq_is_serving | bool
      failed_when: not shanraq_is_serving | bool
      retries: "{{ shanraq_health_seconds | int // 3 }}"
      delay: 3
      changed_when: false
      when: shanraq_new_hosts | length == ansible_play_batch | length

    # The binary goes first, because an older one rejects settings that it does not know.
    - name: Upgrade the binary, host by host
      ansible.builtin.command:
        argv: >-
          {{ shanraq_cluster + ['upgrade', '--program', shanraq_binary] + shanraq_selection + shanraq_mode
             + ([] if shanraq_activate_rules | bool else ['--keep-rules']) }}
      register: shanraq_upgrade
      changed_when: true
      check_mode: false
      when: shanraq_digests != [shanraq_wanted.stat.checksum]

    - name: Apply the topology, service by service
      ansible.builtin.command:
        argv: "{{ shanraq_cluster + ['apply'] + shanraq_selection + shanraq_mode }}"
      register: shanraq_apply
      changed_when: shanraq_apply.stdout is not search('nothing (has changed|would change)$')
      check_mode: false

    - name: Show the changes # noqa: no-handler
      ansible.builtin.debug:
        msg: "{{ shanraq_upgrade.stdout_lines | default([]) + shanraq_apply.stdout_lines | default([]) }}"
      when: shanraq_upgrade is changed or shanraq_apply is changed

    - name: Wait until the cluster is healthy
      ansible.builtin.command:
        argv: "{{ shanraq_cluster + ['status', '--json'] + shanraq_selection }}"
      register: shanraq_status
      until: shanraq_is_serving | bool
      failed_when: not shanraq_is_serving | bool
      retries: "{{ shanraq_health_seconds | int // 3 }}"
      delay: 3
      changed_when: false

    - name: Show the steps that remain
      ansible.builtin.debug:
        msg: "{{ (shanraq_status.stdout | from_json).problems }}"
      when: shanraq_status.rc | default(0) != 0
