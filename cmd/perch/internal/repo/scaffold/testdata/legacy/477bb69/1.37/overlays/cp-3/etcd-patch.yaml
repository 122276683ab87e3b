# Where this node differs from base in more than its values. Places in a list are numbers: each is preceded by a test, so that
# a list of base that changes before that place is an error and not another Pod. Then correct the numbers.
- op: test
  path: /spec/containers/0/name
  value: etcd
- op: test
  path: /spec/containers/0/command/8
  value: --key-file=/etc/kubernetes/pki/etcd/server.key
- op: add
  path: /spec/containers/0/command/8
  value: --initial-cluster-state=existing
