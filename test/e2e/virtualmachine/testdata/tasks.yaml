- name: Run one task file of the example role
  hosts: all
  gather_facts: "{{ task_file == 'install_package' }}"
  gather_subset: [min]
  tasks:
    - name: Include the tasks
      ansible.builtin.include_role: {name: maintenance, tasks_from: "{{ task_file }}"}
