package rehearsal

import (
	"testing"
	"testing/synctest"

	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

const subPathExprYAML = `apiVersion: v1
kind: Pod
metadata: {name: proxy, namespace: kube-system, annotations: {perch/check-command: proxy -c}}
spec:
  containers:
  - name: proxy
    image: "proxy:1"
    env:
    - {name: SITE, value: east}
    - {name: PARENT, value: ".."}
    - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    volumeMounts: [{name: data, mountPath: /data, subPathExpr: "EXPRESSION"}]
  volumes: [{name: data, hostPath: {path: /srv/proxy}}]
`

func TestRehearser_SubPathExprCreatesNoHostDirectory(t *testing.T) {
	for name, tt := range map[string]struct {
		expression string
		// wantSubPath is empty if the volume must not be mounted.
		wantSubPath string
		want        temppod.Verdict
	}{
		"an existing path is mounted":                  {"$(SITE)/config", "east/config", temppod.Failed},
		"a missing path is not mounted":                {"$(SITE)/logs", "", temppod.Failed},
		"a path that only the kubelet knows is unsure": {"$(POD)", "", temppod.Inconclusive},
		"a path outside the volume is not mounted":     {"$(PARENT)/other", "", temppod.Inconclusive},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, m := newRehearser(t)
				m.missing = []string{"/srv/proxy/east/logs"}
				m.exits = map[string]kubelet.Exit{"check": {Code: 1, Log: "no configuration\n"}}
				if result := run(t, r, parse(t, subPathExprYAML, "EXPRESSION", tt.expression))[0]; result.Verdict != tt.want {
					t.Errorf("result = %+v, want %s", result, tt.want)
				}
				mounts := findContainer(t, m.onlyPod(), "check").VolumeMounts
				if tt.wantSubPath == "" && len(mounts) == 0 {
					return
				}
				if tt.wantSubPath == "" || len(mounts) != 1 || mounts[0].SubPath != tt.wantSubPath || mounts[0].SubPathExpr != "" {
					t.Errorf("mounts = %+v, want the subpath %q", mounts, tt.wantSubPath)
				}
			})
		})
	}
}
