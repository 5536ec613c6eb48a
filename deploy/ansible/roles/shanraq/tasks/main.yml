---
# A rollout reaches every host of the topology, so leaving one out would only hide what happens to it.
- name: Check that the play covers the topology
  run_once: true # noqa: run-once[task]
  block:
    - name: Read the topology's hosts
      ansible.builtin.command:
        argv: ["{{ shanraq_binary }}", cluster, inventory, --topology, "{{ shanraq_topology }}"]
      register: shanraq_inventory
      delegate_to: localhost
      become: false
      changed_when: false
      check_mode: false

    - name: Compare them with the play's
      ansible.builtin.assert:
        that: (shanraq_inventory.stdout | from_json).shanraq.hosts | sort == ansible_play_batch | sort
        fail_msg: The play must cover exactly the hosts of cluster.toml. Write the inventory again, and use neither --limit nor serial.
        quiet: true

- name: Look for an installation, and for an interrupted one
  ansible.builtin.stat:
    path: "{{ item }}"
    get_checksum: false
  loop:
    - "{{ shanraq_config_directory }}/systemd"
    - "{{ shanraq_bundle }}"
  register: shanraq_found
  become: true

- name: Decide whether the host is new
  ansible.builtin.set_fact:
    shanraq_is_new: "{{ not shanraq_found.results[0].stat.exists or shanraq_found.results[1].stat.exists }}"

- name: Install the new hosts
  ansible.builtin.include_tasks: install.yml
  when: shanraq_new_hosts | length > 0

- name: Update the running cluster
  ansible.builtin.include_tasks: update.yml
  when: not ansible_check_mode or shanraq_new_hosts | length == 0
