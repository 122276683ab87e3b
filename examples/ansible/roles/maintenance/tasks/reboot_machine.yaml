- name: Reboot
  ansible.builtin.reboot:
    reboot_timeout: "{{ maintenance_timeout_seconds }}"
