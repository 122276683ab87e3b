package nodecmd

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
)

func TestPreview_ShowsDowntimeOfReplacement(t *testing.T) {
	etcd := func(tag string) *render.Manifest {
		m, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\n"+
			"spec: {containers: [{name: etcd, image: 'registry.k8s.io/etcd:"+tag+"', command: [etcd]}]}"))
		if err != nil {
			t.Fatal(err)
		}
		return &m
	}
	changes := []manifestdir.Change{{Action: manifestdir.Replace, File: "etcd.yaml", Old: etcd("3.5.21-0"), New: etcd("3.5.26-0")}}
	const downtime = "Downtime: etcd (and every API server that depends on it) is down for up to "
	for name, test := range map[string]struct {
		blockers map[string]error
		delay    time.Duration
		want     string
	}{
		"older kubelet": {blockers: map[string]error{"etcd.yaml": errors.New("no sandbox")}, delay: 2 * time.Second, want: downtime + "43 s"},
		"in place":      {delay: 2 * time.Second, want: "to stop: 0.\n" + downtime + "7 s"},
		"replaced": {
			blockers: map[string]error{"etcd.yaml": errors.New("pod kube-system/etcd: container etcd has not been created yet")},
			want:     "Pod kube-system/etcd cannot be updated in place and is replaced: container etcd has not been created yet.\n" + downtime + "41 s",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			preview := newPreview("cp-1", state.Revision{}, rollout.Preview{Changes: changes, InPlaceBlockers: test.blockers, ReplacementDelay: test.delay})
			if err := preview.printText(0, &out); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(out.String(), test.want) {
				t.Errorf("the output lacks %q:\n%s", test.want, out.String())
			}
		})
	}
}

func TestPreview_WaitsForARefusedAdmissionBackend(t *testing.T) {
	for refusal, want := range map[string]lifecycle.Outcome{"dial tcp 127.0.0.1:1323: connect: connection refused": lifecycle.Held, "": ""} {
		var preview Preview
		preview.addRehearsal(rollout.RehearsalPreview{Results: rehearsal.Results{{BackendRefusal: refusal}}})
		if preview.Outcome != want || !strings.Contains(preview.WaitReason, refusal) {
			t.Errorf("preview = %+v, want the outcome %q, and the reason %q", preview, want, refusal)
		}
	}
}

func TestPreview_WaitsForAnAuthorizer(t *testing.T) {
	var preview Preview
	preview.addRehearsal(rollout.RehearsalPreview{Results: rehearsal.Results{{AuthorizerFailure: "500 Internal Server Error"}}})
	if preview.Outcome != lifecycle.Held || !strings.Contains(preview.WaitReason, "authorizers of its API server work: 500") {
		t.Errorf("preview = %+v, want a wait for the authorizers", preview)
	}
}

func TestPreview_WaitsIfTheNodeCouldNotStartItsPods(t *testing.T) {
	var preview Preview
	preview.addRehearsal(rollout.RehearsalPreview{
		Results:   rehearsal.Results{{Result: temppod.Result{Verdict: temppod.Failed}}},
		Objection: &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckHostFiles, Reason: "a file is broken"}},
	})
	if preview.Outcome != lifecycle.Held || preview.WaitReason != "a file is broken" || preview.RefusalReason != "" {
		t.Errorf("preview = %+v, want only the wait", preview)
	}
}
