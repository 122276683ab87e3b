package fleet

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func newNodeWithWarnings(warnings ...state.Warning) status.Node {
	return status.Node{LastSync: &state.LastSync{Warnings: warnings}, Etcd: &state.EtcdObservation{}}
}

func TestEncodeWarnings_IsBoundedAndKeepsEveryKind(t *testing.T) {
	var warnings []state.Warning
	for _, kind := range state.WarningKinds {
		for i := range 100 {
			warnings = append(warnings, state.Warning{Kind: kind, Message: fmt.Sprint(i, strings.Repeat(" long", 1000))})
		}
	}
	annotation := encodeWarnings(newNodeWithWarnings(warnings...), "v0.6.0")
	if len(annotation) > 8<<10 {
		t.Errorf("the annotation has %d bytes", len(annotation))
	}
	for _, kind := range state.WarningKinds {
		if !strings.Contains(annotation, fmt.Sprintf(`"kind":%q`, kind)) {
			t.Errorf("the annotation lacks the kind %s", kind)
		}
	}
}

func TestParseMember_CombinesTheAnnotationsWithWarnings(t *testing.T) {
	node := newNodeWithWarnings(
		state.Warning{Kind: state.WarningSecrets, Message: `a key cannot be used: unknown type "AGE-SECRET-KEY-1X"; fix the file`, Fix: "fix the file"},
		state.Warning{Kind: state.WarningUpgrade, Message: "the node is ahead of Git: v1.37.2; record it", Fix: "record it"},
		state.Warning{Kind: state.WarningEtcd, Message: "etcd has the alarm NOSPACE; compact it", Fix: "compact it"},
	)
	upgrade := Warning{state.WarningUpgrade, "the node is ahead of Git: v1.37.2; record it"}
	want := []Warning{{state.WarningSecrets, "a key cannot be used"}, upgrade, {state.WarningEtcd, "etcd has the alarm NOSPACE"}}
	annotations := map[string]string{
		AnnotationWarnings:        encodeWarnings(node, "v1.0.0"),
		AnnotationUpgradeWarnings: encodeUpgradeWarnings(node),
		AnnotationBackups:         encodeBackups(node),
	}
	if got := parseMember(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Annotations: annotations}}).Warnings; !slices.Equal(got, want) {
		t.Errorf("warnings = %v, want %v", got, want)
	}
}
