package rehearsal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

// etcdMachine is a machine on which a started etcd exits if it has the flag --bad, and is killed under a limit of 1Mi.
type etcdMachine struct{ *scriptedCluster }

func (m etcdMachine) ExitedContainers(ctx context.Context, manifest render.Manifest) (map[string]kubelet.Exit, error) {
	exits, err := m.machine.ExitedContainers(ctx, manifest)
	delete(exits, controlplane.Etcd)
	switch container := manifest.Pod.Spec.Containers[0]; {
	case container.Name != controlplane.Etcd:
	case slices.Contains(container.Command, "--bad"):
		exits[container.Name] = kubelet.Exit{Code: 1, Log: `{"level":"info","msg":"data in /perch-rehearsal/etcd"}
{"level":"fatal","msg":"listener failed","error":"open /pki/a: no such file or directory"}
{"level":"warn","msg":"stopping","error":"context canceled"}`}
	case container.Resources.Limits.Memory().String() == "1Mi":
		exits[container.Name] = kubelet.Exit{Code: 137, Reason: "OOMKilled"}
	}
	return exits, err
}

// newMemberChange returns a rehearser for a node without an API server, and a change between two sets of flags of its etcd.
func newMemberChange(t *testing.T, before, after string) (*Rehearser, *scriptedCluster, Change) {
	t.Helper()
	r, c := newScriptedCluster(t)
	r.Node = etcdMachine{c}
	next := render.Manifests{newComponent(t, controlplane.Etcd, after, c.files)}
	return r, c, Change{Installed: render.Manifests{newComponent(t, controlplane.Etcd, before, c.files)}, Incoming: next, Resulting: next}
}

func TestRehearser_StartsEtcd(t *testing.T) {
	const secure = "--listen-client-urls=https://10.0.0.1:2379 --cert-file=@a --trusted-ca-file=@b"
	for name, tt := range map[string]struct {
		before, after, override string
		verdict                 temppod.Verdict
		message                 string
		pods                    int
	}{
		"a good change starts once":       {"", "--max-wals=6", "", temppod.Passed, "accepted its arguments", 2},
		"an exit is refused":              {"", "--bad", "", temppod.Failed, "check etcd-start failed: etcd exited with code 1", 3},
		"an old failure says nothing":     {"--bad", "--bad --max-wals=6", "", temppod.Inconclusive, "fails with the current manifests too", 3},
		"the override skips the start":    {"", "--bad", CheckEtcdStart, temppod.Passed, "skipped etcd-start", 1},
		"a configuration file is not run": {"", "--config-file=@etcd.yaml", "", temppod.Passed, "its --config-file would lead it", 1},
		"TLS is dropped":                  {secure, "--listen-client-urls=http://10.0.0.1:2379", "", temppod.Failed, "check etcd-authentication failed", 2},
		"TLS is dropped deliberately":     {secure, "--listen-client-urls=http://10.0.0.1:2379", CheckEtcdAuthentication, temppod.Passed, "overrides", 2},
		"an open port leaves loopback":    {"", "--listen-client-urls=http://0.0.0.0:2379", "", temppod.Failed, "0.0.0.0:2379 of its --listen-client-urls", 2},
		"an open port moves":              {"--listen-peer-urls=http://10.0.0.1:2380", "--listen-peer-urls=http://10.0.0.2:2380", "", temppod.Passed, "", 2},
		"metrics need no certificate":     {"", "--listen-metrics-urls=http://0.0.0.0:2381", "", temppod.Passed, "", 2},
	} {
		t.Run(name, func(t *testing.T) {
			r, c, change := newMemberChange(t, tt.before, tt.after)
			change.OverriddenChecks = []string{tt.override}
			result := runChecks(t, r, change)
			wantResult(t, result, tt.verdict, tt.message)
			if len(c.started) != tt.pods {
				t.Errorf("%d temporary Pods have started, want %d", len(c.started), tt.pods)
			}
			if result.FailedCheck() == CheckEtcdStart && result.Output != "open /pki/a: no such file or directory" {
				t.Errorf("output = %q, want etcd's fatal error", result.Output)
			}
		})
	}
}

func TestRehearser_RefusesOnlyALoweredMemoryLimit(t *testing.T) {
	withLimit := func(m render.Manifest, limit string) render.Manifests {
		return render.Manifests{parse(t, string(m.Data), "name: main,", "name: main, resources: {limits: {memory: "+limit+"}},")}
	}
	for name, tt := range map[string]struct {
		before, override string
		verdict          temppod.Verdict
		message          string
	}{
		"a new limit":        {"0", "", temppod.Failed, "check memory-limit failed: etcd was killed under its new memory limit of 1Mi"},
		"a lowered limit":    {"2Mi", "", temppod.Failed, "check memory-limit failed"},
		"an unchanged limit": {"1Mi", "", temppod.Inconclusive, "OOMKilled"},
		"the override":       {"2Mi", CheckMemoryLimit, temppod.Passed, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r, _, change := newMemberChange(t, "", "")
			next := withLimit(change.Incoming[0], "1Mi")
			change = Change{Installed: withLimit(change.Installed[0], tt.before), Incoming: next, Resulting: next, OverriddenChecks: []string{tt.override}}
			wantResult(t, runChecks(t, r, change), tt.verdict, tt.message)
		})
	}
}

func TestRehearser_EtcdCannotReachTheRealMembers(t *testing.T) {
	r, c, change := newMemberChange(t, "", "--name real --data_dir=/real --listen-client-urls=https://10.0.0.1:2379,unix://real:0 --listen-peer-urls=http://10.0.0.1:2380 "+
		"--advertise-client-urls=https://real:2379 --initial-advertise-peer-urls=http://real:2380 --initial-cluster=a=http://real:2380 --initial-cluster-state=existing "+
		"--discovery-srv=real --log-outputs=/real/log --enable-log-rotation --experimental-distributed-tracing-address=real:4317 --cert-file=@kept --election-timeout=2500")
	manifest := parse(t, string(change.Incoming[0].Data), `["etcd"`, `["env", "ETCD_DISCOVERY_ENDPOINTS=real", "GOGC=50", "etcd"`,
		"name: main,", "name: main, env: [{name: ETCD_WAL_DIR, value: /real}, {name: ETCD_MAX_WALS, value: '6'}],")
	member, _ := temppod.FindComponent(render.Manifests{manifest}, controlplane.Etcd)
	pod, err := r.NewEtcd(member, temppod.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	port, _ := c.FreePort()
	container := pod.Object.Spec.Containers[0]
	want := "env GOGC=50 etcd --listen-client-urls=https://127.0.0.2:P --listen-metrics-urls=http://127.0.0.1:P --listen-peer-urls=http://127.0.0.3:P " +
		"--name=perch-rehearsal --advertise-client-urls=https://127.0.0.2:P --initial-advertise-peer-urls=http://127.0.0.3:P " +
		"--initial-cluster=perch-rehearsal=http://127.0.0.3:P --data-dir=/perch-rehearsal/etcd --unsafe-no-fsync --cert-file=/pki/kept --election-timeout=2500"
	if got := strings.Join(container.Command, " "); got != strings.ReplaceAll(want, ":P", fmt.Sprint(":", port)) {
		t.Errorf("command = %q, want %q", got, want)
	}
	if got := fmt.Sprint(container.Env); got != "[{ETCD_MAX_WALS 6 nil} {ETCD_CONFIG_FILE  nil}]" || !container.VolumeMounts[0].ReadOnly {
		t.Errorf("environment = %s, mounts = %+v", got, container.VolumeMounts)
	}
}
