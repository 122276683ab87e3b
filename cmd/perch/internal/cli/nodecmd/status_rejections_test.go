package nodecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestStatusView_CountsOutdatedRejections(t *testing.T) {
	const output = "unknown flag: --leader-elcet"
	const counted = "1 failed revision; see perch status -o json"
	const day = 24 * time.Hour
	for _, tt := range []struct {
		name   string
		age    time.Duration
		change func(*status.Node)
		want   string
	}{
		{name: "a commit that was reverted long ago", age: day, want: counted},
		{name: "a commit that was just reverted", age: time.Minute, want: output},
		{name: "a commit whose fix runs", age: time.Minute, want: counted, change: func(n *status.Node) { n.Confirmed.Time = golden.Now }},
		{name: "an unhealthy node", age: day, want: output, change: func(n *status.Node) { n.Live.Pods[0].Ready = false }},
		{name: "a node that is behind", age: day, want: output, change: func(n *status.Node) {
			n.LastSync = polled(lifecycle.Held, golden.NewRevision, "")
		}},
		{name: "a commit that Git still names", age: day, want: output, change: func(n *status.Node) {
			n.LastSync = polled(lifecycle.Refused, golden.NewRevision, "")
			n.Rejected[0].Digest = golden.NewRevision.Digest
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			node := standing(func(n *status.Node) {
				n.Confirmed = new(*n.Confirmed)
				n.Confirmed.Time = golden.TimeAgo(2 * day)
				n.Rejected = []status.Rejection{{Digest: strings.Repeat("c", 64), Time: golden.TimeAgo(tt.age), Output: output}}
				if tt.change != nil {
					tt.change(n)
				}
			})
			var text strings.Builder
			if err := printStatus(&text, node, golden.Now, 0); err != nil {
				t.Fatal(err)
			}
			for _, part := range []string{output, counted} {
				if got := strings.Contains(text.String(), part); got != (part == tt.want) {
					t.Errorf("contains %q = %t in:\n%s", part, got, &text)
				}
			}
		})
	}
}

func TestStatusView_ShowsTheOverrideOfARejection(t *testing.T) {
	const (
		reason   = "Pod kube-system/web failed"
		override = "\nto proceed, add this:\noverrides:\n- guard: Rehearsal\n  of: \"rehearsal for content 0123456789ab\""
	)
	for name, tt := range map[string]struct {
		rejection       status.Rejection
		lastError, want string
	}{
		"a failed rehearsal":    {status.Rejection{Rehearsed: true}, "refused: " + reason + override, "- guard: Rehearsal"},
		"a failed fetch since":  {status.Rejection{Rehearsed: true}, "fetch failed", "the override that `perch plan` prints"},
		"a lost endpoint":       {status.Rejection{Check: state.CheckEndpoint}, "rolled back: " + reason, "the override that `perch plan` prints"},
		"an ordinary rollback":  {status.Rejection{}, "rolled back: " + reason, ""},
		"many lines of refusal": {status.Rejection{}, strings.Repeat("- objection\n", 9) + override + strings.Repeat("\n- guard: A\n  of: a", 4), "- guard: Rehearsal"},
	} {
		t.Run(name, func(t *testing.T) {
			node := standing(func(n *status.Node) {
				n.LastSync = polled(lifecycle.Refused, golden.NewRevision, tt.lastError)
				tt.rejection.Digest = golden.NewRevision.Digest
				tt.rejection.Reason = reason
				n.Rejected = []status.Rejection{tt.rejection}
			})
			var text strings.Builder
			if err := printStatus(&text, node, golden.Now, 0); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(text.String(), tt.want) || strings.Contains(text.String(), "override") != (tt.want != "") {
				t.Errorf("want %q in:\n%s", tt.want, &text)
			}
		})
	}
}
