package controlplane

import (
	"cmp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestCheckEmptyStart(t *testing.T) {
	const (
		own   = "https://192.0.2.11:2379"
		other = "https://192.0.2.12:2379"
		alone = "--initial-cluster=cp-1=https://192.0.2.11:2380"

		appendFlag  = "append `- --initial-cluster-state=existing` to the flags of container etcd"
		setVariable = "set ETCD_INITIAL_CLUSTER_STATE to existing"
	)
	stateVariable := func(value string) []corev1.EnvVar {
		return []corev1.EnvVar{{Name: "ETCD_INITIAL_CLUSTER_STATE", Value: value}}
	}
	for name, test := range map[string]struct {
		// servers is the value of --etcd-servers. It defaults to both members.
		servers string
		flags   string
		env     []corev1.EnvVar
		wantFix string
	}{
		"a member after kubeadm upgrade":   {flags: alone, wantFix: appendFlag},
		"no member list":                   {wantFix: appendFlag},
		"the state new":                    {flags: alone + " --initial-cluster-state=new", wantFix: appendFlag},
		"a later copy with the state new":  {flags: ExistingClusterArgument + " --initial-cluster-state new", wantFix: appendFlag},
		"two peer URLs of the same member": {flags: alone + ",cp-1=https://[2001:db8::11]:2380", wantFix: appendFlag},
		"the loopback address and another": {servers: "https://127.0.0.1:2379," + other, flags: alone, wantFix: appendFlag},
		"host names":                       {servers: "https://cp-1:2379,https://cp-2:2379", flags: alone, wantFix: appendFlag},
		"the state in the environment":     {flags: alone, env: stateVariable("new"), wantFix: setVariable},

		"the flag":                    {flags: alone + " --initial-cluster-state=new " + ExistingClusterArgument},
		"the variable":                {flags: alone, env: stateVariable("existing")},
		"another member":              {flags: alone + ",cp-2=https://192.0.2.12:2380"},
		"discovery":                   {flags: "--discovery-srv=example.com"},
		"a configuration file":        {flags: "--config-file=/etc/etcd.yaml"},
		"an unknown member list":      {flags: "--initial-cluster=$(MEMBERS)"},
		"an unknown state":            {flags: alone + " --initial-cluster-state=$(STATE)"},
		"only the local member":       {servers: "https://127.0.0.1:2379", flags: alone},
		"two ways to the same member": {servers: "https://127.0.0.1:2379," + own, flags: alone},
		"the members of other nodes":  {servers: other + ",https://192.0.2.13:2379", flags: alone},
		"another etcd on this node":   {servers: "https://192.0.2.11:4001,https://192.0.2.12:4001", flags: alone},
	} {
		t.Run(name, func(t *testing.T) {
			newPod := func(name, flags string, env []corev1.EnvVar) *corev1.Pod {
				return &corev1.Pod{
					ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name},
					Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: name, Command: strings.Fields(name + " " + flags), Env: env}}},
				}
			}
			server := newPod(APIServer, "--etcd-servers="+cmp.Or(test.servers, own+","+other), nil)
			member := newPod(Etcd, "--advertise-client-urls="+own+" --listen-client-urls=https://127.0.0.1:2379,"+own+" "+test.flags, test.env)

			problem := CheckEmptyStart(member, ListSharedEndpoints([]*corev1.Pod{member, server}))
			if (problem != nil) != (test.wantFix != "") {
				t.Fatalf("problem = %+v, want the fix %q", problem, test.wantFix)
			}
			if problem != nil && (!strings.Contains(problem.Fix, test.wantFix) || !strings.Contains(problem.Fix, "restarts etcd")) {
				t.Errorf("the fix is %q, want %q and the restart", problem.Fix, test.wantFix)
			}
		})
	}
}
