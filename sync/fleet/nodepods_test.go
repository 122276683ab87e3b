package fleet

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

func TestNodePods_GetReturnsStatus(t *testing.T) {
	server := newServer(t)
	kubeconfig := server.kubeconfig(t, "token: t")
	name := types.NamespacedName{Namespace: "kube-system", Name: "dns-x"}
	server.answers(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"kind": "Pod", "status": {"phase": "Running"}}`)
	})
	pod, err := NodePods{Node: "w-1"}.Get(t.Context(), kubeconfig, name)
	if err != nil || pod.Status.Phase != corev1.PodRunning {
		t.Errorf("got %v, %v", pod, err)
	}
	if got, want := server.got(), []string{"GET /api/v1/namespaces/kube-system/pods/dns-x "}; !slices.Equal(got, want) {
		t.Errorf("got requests %q, want %q", got, want)
	}
	server.answers(respond(http.StatusForbidden, "forbidden"))
	if _, err := (NodePods{Node: "w-1"}).Get(t.Context(), kubeconfig, name); err == nil {
		t.Error("a forbidden request succeeded")
	}
}
