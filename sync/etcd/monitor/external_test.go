package monitor

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func TestDescribeExternal_LosesOnlyMembersThatThisNodeShouldReach(t *testing.T) {
	const url = "https://192.0.2.22:2379"
	oneDown := etcd.ClusterStatus{Members: []etcd.MemberStatus{{Name: "etcd-1"}, {Name: "etcd-2", ClientURLs: []string{url}, Error: "no response"}}}
	watched := &state.EtcdObservation{Others: []state.EtcdMember{{Name: "etcd-2"}}}
	for name, test := range map[string]struct {
		status   etcd.ClusterStatus
		endpoint string
		previous *state.EtcdObservation
		want     []string
	}{
		"the API server names it":      {status: oneDown, endpoint: url, want: []string{"etcd-2"}},
		"it is behind a load balancer": {status: oneDown, endpoint: "https://etcd.example:2379"},
		"it was reached before":        {status: oneDown, endpoint: "https://etcd.example:2379", previous: watched, want: []string{"etcd-2"}},
		"no member responds":           {endpoint: url, previous: watched, want: []string{"etcd-2"}},
		"it was removed":               {status: etcd.ClusterStatus{Members: oneDown.Members[:1]}, endpoint: url, previous: watched},
	} {
		t.Run(name, func(t *testing.T) {
			server := corev1.Container{Name: "kube-apiserver", Command: []string{"kube-apiserver", "--etcd-servers=" + test.endpoint}}
			installed := render.Manifests{{Pod: &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{server}}}}}
			if got := slices.Sorted(maps.Keys(describeExternal(test.status, installed, test.previous).Lost)); !slices.Equal(got, test.want) {
				t.Errorf("the lost members are %q, want %q", got, test.want)
			}
		})
	}
}
