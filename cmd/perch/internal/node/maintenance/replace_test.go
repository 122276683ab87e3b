package maintenance

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// recordingConsole records the reports of a command.
type recordingConsole struct {
	operator.Console
	text string
}

func (c *recordingConsole) Reportf(format string, args ...any) {
	c.text += fmt.Sprintf(format, args...) + "\n"
}

func TestCluster_ReplacesAnEtcdHost(t *testing.T) {
	console := &recordingConsole{}
	cluster := Cluster{IsEtcdHost: true, Operator: operator.Operator{Console: console}}
	cluster.Node.Name = "etcd-1"
	cluster.Member.Pod = &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{
		Name: "etcd", Image: "registry.k8s.io/etcd:3.7.3-0", Command: []string{"etcd", "--advertise-client-urls=https://[2001:db8::21]:2379"},
	}}}}
	t.Run("the steps add a learner instead of joining the control plane", func(t *testing.T) {
		if err := cluster.printJoinSteps(t.Context(), "etcd-3", []string{"https://[2001:db8::23]:2380"}); err != nil {
			t.Fatal(err)
		}
		for text, want := range map[string]bool{
			"perch node add etcd-3 --ip 2001:db8::23 --replaces etcd-3":                             true,
			"ETCDCTL_ENDPOINTS='https://[2001:db8::21]:2379'":                                       true,
			"etcd-1# etcdctl member add etcd-3 --learner --peer-urls='https://[2001:db8::23]:2380'": true,
			"kubeadm join": false,
		} {
			if strings.Contains(console.text, text) != want {
				t.Errorf("the presence of %q should be %t in\n%s", text, want, console.text)
			}
		}
	})
	t.Run("deleting the Node is refused without admin.conf", func(t *testing.T) {
		err := cluster.RemoveDeadNode(t.Context(), "etcd-3", fleet.Config{Access: apiclient.Access{Kubeconfig: filepath.Join(t.TempDir(), "admin.conf")}})
		gittest.AssertErrorContains(t, err, "without --delete-node")
	})
}
