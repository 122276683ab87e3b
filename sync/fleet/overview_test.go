package fleet

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestOverview_IsSmallAndPublic(t *testing.T) {
	node := status.Node{Held: &state.Hold{Reason: "private"}, ControlPlane: &status.ControlPlane{}}
	for i := range 100 {
		origin := state.Origin{Commit: fmt.Sprintf("%012d%028d", i, 0), Subject: "\x1b[2J" + strings.Repeat("long ", 100), Author: "private"}
		node.Records = append(node.Records, state.Record{Origin: origin})
		node.ControlPlane.Pods = append(node.ControlPlane.Pods, status.StaticPod{Name: fmt.Sprint("pod-", i), Health: status.Healthy})
	}
	node.ControlPlane.Pods[99].Health = status.Unhealthy
	annotation := encodeOverview(node, "v0.7.0", Polling{}, nil)
	if len(annotation) > 2<<10 || strings.Contains(annotation, "private") || strings.Contains(annotation, `\u001b`) {
		t.Errorf("the annotation is too long, or has too much: %s", annotation)
	}
	if !strings.Contains(annotation, "pod-99") {
		t.Errorf("the limit has hidden an unhealthy Pod: %s", annotation)
	}
	annotations := map[string]string{AnnotationOverview: annotation}
	if overview := parseMember(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: annotations}}).Overview; !overview.IsHeld {
		t.Errorf("the overview is %+v, want a held node", overview)
	}
}
