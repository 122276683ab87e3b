# A kubelet that rejects its settings would otherwise show only after the upgrade has become final.
- name: Run the new kubelet in a sandbox
  any_errors_fatal: false # Otherwise, one node's failure would end the check on the others.
  vars:
    maintenance_unpack_dir: "{{ maintenance_temporary_dir.path }}"
  block:
    - name: Create a directory for the new kubelet
      ansible.builtin.tempfile:
        state: directory
        prefix: kubelet-check.
      register: maintenance_temporary_dir
      changed_when: false

    - name: Unpack the new kubelet
      ansible.builtin.include_tasks: "{{ maintenance_unpack_kubelet_tasks }}"

    - name: Let the new kubelet validate its settings
      check_kubelet:
        directory: "{{ maintenance_unpack_dir }}"
        version: "{{ maintenance_version }}"
        patches: "{{ maintenance_kubeadm_patches }}"
      register: maintenance_kubelet_check
  rescue:
    - name: Remember why the kubelet's settings are unchecked
      ansible.builtin.set_fact:
        maintenance_kubelet_check_error: >-
          {{ ansible_failed_result.stderr | default('', true) or ansible_failed_result.msg | default('see above', true) }}
  always:
    - name: Remove the new kubelet
      ansible.builtin.file:
        path: "{{ maintenance_temporary_dir.path }}"
        state: absent
      changed_when: false
      when: maintenance_temporary_dir.path is defined

- name: Require that the new kubelet accepts its settings
  vars:
    maintenance_kubelet_rejection: >-
      The kubelet {{ maintenance_version }} would not start on {{ inventory_hostname }}: {{ maintenance_kubelet_check.rejection | default('') }}.
      The running kubelet was not changed. Correct the ConfigMap kube-system/kubelet-config, your kubeadm patches, or the kubelet's
      drop-ins or flags, and run this playbook again. A change of flags counts once you have restarted the kubelet.
    maintenance_kubelet_unchecked: >-
      The settings of the kubelet on {{ inventory_hostname }} were not checked: {{ maintenance_kubelet_check_error | default('see above') }}.
      The running kubelet was not changed. Remove the cause, and run this playbook again. If you install the kubelet without apt or dnf,
      replace maintenance_unpack_kubelet_tasks.
  ansible.builtin.assert:
    that: maintenance_kubelet_check.rejection | default('unchecked') == ''
    fail_msg: >-
      {{ maintenance_kubelet_rejection if maintenance_kubelet_check.rejection is defined else maintenance_kubelet_unchecked }}
      To skip this check, set maintenance_check_kubelet to false.
    quiet: true
