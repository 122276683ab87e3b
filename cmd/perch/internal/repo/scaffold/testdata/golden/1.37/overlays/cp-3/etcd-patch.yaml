# Where this node differs from base. Each change follows a test of what base has there, so that an edit of base fails here and is not lost.
# Then correct the tests and the list indexes. perch init --into regenerates this file, unless you add a comment or edit a change.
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
