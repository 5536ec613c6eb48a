---
- name: Report the hosts that would be installed
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would be installed"
  changed_when: true
  when: ansible_check_mode and shanraq_is_new

- name: Install
  when: not ansible_check_mode
  block:
    - name: Render on the control machine
      run_once: true # noqa: run-once[task]
      delegate_to: localhost
      become: false
      block:
        # New secrets would not match the hosts that are installed.
        - name: Look for the cluster's secrets
          ansible.builtin.stat:
            path: "{{ shanraq_topology | dirname }}/secrets/superuser"
            get_checksum: false
          register: shanraq_secrets
          failed_when: not shanraq_secrets.stat.exists and shanraq_new_hosts | length < ansible_play_batch | length

        - name: Create a private directory
          ansible.builtin.tempfile:
            state: directory
          register: shanraq_rendered

        - name: Render the hosts' files, and generate missing secrets
          ansible.builtin.command:
            argv: ["{{ shanraq_binary }}", cluster, render, --packed, --topology, "{{ shanraq_topology }}", --out, "{{ shanraq_rendered.path }}"]
          changed_when: true

    - name: Set up each new host
      when: shanraq_is_new
      become: true
      block:
        - name: Copy the binary
          ansible.builtin.copy:
            src: "{{ shanraq_binary }}"
            dest: "{{ shanraq_program }}"
            owner: root
            mode: "0755"

        - name: Copy the host's files
          ansible.builtin.copy:
            src: "{{ shanraq_rendered.path }}/{{ inventory_hostname }}.host"
            dest: "{{ shanraq_bundle }}"
            owner: root
            mode: "0600"
          diff: false

        - name: Install the software and start the services
          ansible.builtin.command:
            argv: ["{{ shanraq_program }}", cluster, install, --files, "{{ shanraq_bundle }}", --start]
          changed_when: true

        - name: Remove the copy
          ansible.builtin.file:
            path: "{{ shanraq_bundle }}"
            state: absent
  always:
    - name: Remove the rendered files
      ansible.builtin.file:
        path: "{{ shanraq_rendered.path }}"
        state: absent
      when: shanraq_rendered.path is defined
      run_once: true # noqa: run-once[task]
      delegate_to: localhost
      become: false
