# This patch holds the node's differences from the base. Each change is preceded by a test of the base value, so that an
# edit of the base fails here instead of being overridden. If a test fails, update the tests and list indexes.
# perch init --into regenerates this file unless you add a comment or edit a change.
# checksum: dea1128fad4f
- op: test
  path: /spec/containers/0/name
  value: etcd
- op: test
  path: /spec/containers/0/command/8
  value: --key-file=/etc/kubernetes/pki/etcd/server.key
- op: add
  path: /spec/containers/0/command/8
  value: --initial-cluster-state=existing
