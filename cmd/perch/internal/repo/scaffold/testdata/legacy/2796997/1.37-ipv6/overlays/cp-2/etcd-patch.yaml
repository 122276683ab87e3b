# Where this node differs from base in more than its values. Each change is preceded by a test of what base has there, so that an edit of
# base is an error here and not lost. Then correct the tests, and the places in lists, which are numbers.
- op: test
  path: /spec/containers/0/name
  value: etcd
- op: test
  path: /spec/containers/0/command/8
  value: --key-file=/etc/kubernetes/pki/etcd/server.key
- op: add
  path: /spec/containers/0/command/8
  value: --initial-cluster-state=existing
