name: Bug report
description: Report that perch does not behave as documented.
labels: [bug]
body:
- type: markdown
  attributes:
    value: >-
      To report a vulnerability, use the Security tab instead. Before you paste any output, remove the host names and
      addresses that you do not want to publish.
- type: textarea
  id: problem
  attributes:
    label: What happened, and what did you expect?
  validations: {required: true}
- type: textarea
  id: steps
  attributes:
    label: How can we reproduce it?
    description: Include the commands, and the change that you pushed.
  validations: {required: true}
- type: input
  id: version
  attributes:
    label: Output of `perch version`
  validations: {required: true}
- type: textarea
  id: check
  attributes:
    label: Output of `sudo perch check`
    description: Run it on the affected node. It changes nothing. If no node is involved, write "none".
    render: text
  validations: {required: true}
- type: textarea
  id: logs
  attributes:
    label: Status and logs
    description: The output of `sudo perch status` and `sudo journalctl -u perch -n 100`.
    render: text
- type: textarea
  id: environment
  attributes:
    label: Environment
    description: The operating system, the installer, the number of control plane nodes, and the versions of the kubelet, the container runtime and etcd.
