# The annotation marks a Node that a playbook has cordoned.
maintenance_annotation: perch/cordoned
maintenance_perch_program: "{{ maintenance_perch.stdout_lines | first }}"
maintenance_kubectl: [kubectl, --kubeconfig, "{{ maintenance_kubeconfig }}"]
maintenance_control_plane_hosts: "{{ groups.all | map('extract', hostvars) | selectattr('maintenance_is_control_plane', 'defined')
  | selectattr('maintenance_is_control_plane') | map(attribute='inventory_hostname') | list }}"
# Another node's API server keeps running while this node restarts.
maintenance_kubectl_host: "{{ (maintenance_control_plane_hosts | difference([inventory_hostname]) | sort + [inventory_hostname]) | first }}"
maintenance_limit_advice: If the inventory has several clusters, run the playbook for one at a time, with --limit GROUP or --limit HOST,HOST.
maintenance_timeout_flag: --timeout={{ maintenance_timeout_seconds }}s
maintenance_drain: "{{ maintenance_kubectl + ['drain', maintenance_name, '--ignore-daemonsets'] + maintenance_drain_args }}"
maintenance_preflight_flags: "{{ maintenance_ignored_preflight_errors | map('regex_replace', '^', '--ignore-preflight-errors=') | list }}"
maintenance_kubeadm_flags: "{{ maintenance_preflight_flags + (['--patches', maintenance_kubeadm_patches] if maintenance_kubeadm_patches else []) }}"
