package fleet

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

func TestFit_KeepsAPortThatContainsADefaultPort(t *testing.T) {
	n := &node.Node{Ports: node.Ports{APIServer: 23794, EtcdClient: 20001}}
	manifest := `
spec:
  containers:
  - command: [kube-apiserver, --secure-port=23794, "--etcd-servers=https://127.0.0.1:2379"]
    ports: [{containerPort: 23794}]
`
	fitted, err := Fit(n, []byte(manifest))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"--secure-port=23794\n", "127.0.0.1:20001\n", "containerPort: 23794\n"} {
		if !strings.Contains(string(fitted), want) {
			t.Errorf("the manifest lacks %q:\n%s", want, fitted)
		}
	}
}
