- name: Require a version whose kubeadm can skip phases
  ansible.builtin.assert:
    that: maintenance_version is match('v1[.][0-9]+[.][0-9]+$') and maintenance_version[1:] is version('1.32.0', '>=')
    fail_msg: Set maintenance_version to a release from 1.32 on, such as v1.37.2.
    quiet: true

- name: Check the cluster from one node
  when: inventory_hostname == maintenance_control_plane_hosts[0]
  block:
    - name: Read kubeadm's configuration and its add-ons
      ansible.builtin.command:
        argv: "{{ maintenance_kubectl + ['get', '--namespace=kube-system', '--ignore-not-found', '--output=json',
          'configmap/kubeadm-config', 'daemonset/kube-proxy', 'deployment/coredns'] }}"
      register: maintenance_objects
      changed_when: false
      check_mode: false

    # Since 1.32, kubeadm installs an add-on that is missing (https://github.com/kubernetes/kubeadm/issues/3137).
    - name: Require that kubeadm installs no add-on that the cluster has removed
      ansible.builtin.assert:
        that: item.name in objects or (objects['kubeadm-config'].data.ClusterConfiguration | from_yaml)[item.field].disabled | default(false)
        fail_msg: >-
          The cluster has no {{ item.name }}, and kubeadm would install it. Set {{ item.field }}.disabled to true in the ClusterConfiguration
          of the ConfigMap kube-system/kubeadm-config.
        quiet: true
      vars:
        found: "{{ (maintenance_objects.stdout | from_json)['items'] }}"
        objects: "{{ dict(found | map(attribute='metadata.name') | zip(found)) }}"
      loop:
        - {name: kube-proxy, field: proxy}
        - {name: coredns, field: dns}

    - name: List the control-plane Nodes
      ansible.builtin.command:
        argv: "{{ maintenance_kubectl + ['get', 'nodes', '--selector=node-role.kubernetes.io/control-plane', '--output=jsonpath={.items[*].metadata.name}'] }}"
      register: maintenance_control_plane_nodes
      changed_when: false
      check_mode: false

    - name: Require all control-plane nodes, and perch on all or none of them
      ansible.builtin.assert:
        that:
          - maintenance_control_plane_nodes.stdout.split() | difference(nodes | map(attribute='maintenance_name')) == []
          - nodes | map(attribute='maintenance_has_perch') | unique | list | length == 1
        fail_msg: This run must include {{ maintenance_control_plane_nodes.stdout }}, and either all or none of them must run perch.
        quiet: true
      vars:
        nodes: "{{ maintenance_control_plane_hosts | map('extract', hostvars) | list }}"
