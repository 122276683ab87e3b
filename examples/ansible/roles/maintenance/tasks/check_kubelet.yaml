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
    - name: Warn that the kubelet's settings are unchecked
      ansible.builtin.debug:
        msg: >-
          WARNING: The settings of the kubelet on {{ inventory_hostname }} were not checked, so search them for removed flags and
          feature gates yourself. Cause: {{ ansible_failed_result.stderr | default('', true) or ansible_failed_result.msg | default('see above') }}
  always:
    - name: Remove the new kubelet
      ansible.builtin.file:
        path: "{{ maintenance_temporary_dir.path }}"
        state: absent
      changed_when: false
      when: maintenance_temporary_dir.path is defined

- name: Require that the new kubelet does not reject its settings
  ansible.builtin.assert:
    that: maintenance_kubelet_check.rejection | default('') == ''
    fail_msg: >-
      The kubelet {{ maintenance_version }} would not start on {{ inventory_hostname }}: {{ maintenance_kubelet_check.rejection | default('') }}.
      The running kubelet was not changed. Correct the ConfigMap kube-system/kubelet-config, your kubeadm patches, or the kubelet's
      drop-ins or flags, and run this playbook again. A change of flags counts once you have restarted the kubelet.
      To skip this check, set maintenance_check_kubelet to false.
    quiet: true
