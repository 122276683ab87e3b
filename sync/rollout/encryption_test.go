package rollout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// encryptionNode has one directory with an encryption configuration for each key. A Pod with the image "bad" is never
// ready, and an API server with the flag --crash is ready only at its first check.
type encryptionNode struct {
	*machine
	keysDir    string
	hasCrashed bool
}

func newEncryptionNode(t *testing.T, firstKey string) *encryptionNode {
	m := &encryptionNode{machine: newMachine(t), keysDir: t.TempDir()}
	m.observe()
	m.apply(m.revision(firstKey, "--v=1", "web=web:1"), lifecycle.Confirmed)
	return m
}

func (m *encryptionNode) observe() {
	m.UnhealthyPods = func(_ context.Context, set render.Manifests) (map[string]string, error) {
		unhealthy := map[string]string{}
		for _, pod := range set {
			text := string(pod.Data)
			if image(pod) == "bad" || strings.Contains(text, "/broken") || (m.hasCrashed && strings.Contains(text, "--crash")) {
				unhealthy[pod.File] = "not ready"
			}
		}
		return unhealthy, nil
	}
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		unhealthy, _ := m.UnhealthyPods(ctx, want.Running)
		if server := want.Running.Of("kube-apiserver.yaml"); server != nil && unhealthy[server.File] == "" {
			if want.OnAPIServerReady != nil {
				want.OnAPIServerReady()
			}
			m.hasCrashed = m.hasCrashed || strings.Contains(string(server.Data), "--crash")
		}
		if unhealthy, _ = m.UnhealthyPods(ctx, want.Running); len(unhealthy) > 0 {
			return &health.UnhealthyError{Reason: fmt.Sprint(unhealthy)}
		}
		return nil
	}
}

// revision returns an API server with a flag and the configuration of a key, and other Pods. The key "kms" names a plugin.
func (m *encryptionNode) revision(key, flag string, pods ...string) state.Revision {
	m.t.Helper()
	var encryption, mounts, volumes string
	if key != "" {
		provider := "secretbox: {}"
		encryption = ", --encryption-provider-config, /etc/config/encryption.yaml"
		mounts = "{name: config, mountPath: /etc/config}"
		volumes = fmt.Sprintf("{name: config, hostPath: {path: %s}}", filepath.Dir(m.configFile(key)))
		if key == "kms" {
			provider = "kms: {endpoint: 'unix:///run/kms/socket'}"
			mounts += ", {name: kms, mountPath: /run/kms}"
			volumes += ", {name: kms, hostPath: {path: /var/run/kms}}"
		}
		if err := os.MkdirAll(filepath.Dir(m.configFile(key)), 0o700); err != nil {
			m.t.Fatal(err)
		}
		if err := os.WriteFile(m.configFile(key), []byte("resources: [{providers: [{"+provider+"}]}]"), 0o600); err != nil {
			m.t.Fatal(err)
		}
	}
	next := revision(key+flag+strings.Join(pods, ""), pods...)
	m.addPod(&next, "kube-apiserver", fmt.Sprintf("command: [kube-apiserver%s, %s], volumeMounts: [%s]", encryption, flag, mounts), volumes)
	if key == "kms" {
		m.addPod(&next, "kms", "volumeMounts: [{name: kms, mountPath: /socket}]", "{name: kms, hostPath: {path: /var/run/kms}}")
	}
	return next
}

func (m *encryptionNode) addPod(r *state.Revision, name, container, volumes string) {
	m.t.Helper()
	wave := map[string]int{"kms": 5, "kube-apiserver": 10}[name]
	manifest, err := render.Parse(name+".yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: kube-system, annotations: {perch/wave: "%[2]d"}}
spec: {containers: [{name: main, image: "%[1]s:v1.37.2", %[3]s}], volumes: [%[4]s]}
`, name, wave, container, volumes))
	if err != nil {
		m.t.Fatal(err)
	}
	r.Manifests = append(r.Manifests, manifest)
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
}

func (m *encryptionNode) configFile(key string) string {
	return filepath.Join(m.keysDir, key, "encryption.yaml")
}

// wantServer checks that the API server is valid, has its first flag back, and reads the configuration of a key.
func (m *encryptionNode) wantServer(key string) controlplane.Component {
	m.t.Helper()
	manifest := m.read("kube-apiserver.yaml")
	if _, err := podcheck.Check(manifest.Content(), "n"); err != nil {
		m.t.Errorf("the kubelet would reject the API server: %v", err)
	}
	server, _ := controlplane.Find(manifest.Pod, controlplane.APIServer)
	got, _ := controlplane.HostFile(manifest.Pod, server.Container, server.Get(controlplane.EncryptionConfigFlag))
	hasOneConfig := len(server.Values(controlplane.EncryptionConfigFlag)) == 1
	if got != m.configFile(key) || !hasOneConfig || !slices.Equal(server.Flags(), []string{controlplane.EncryptionConfigFlag, "v"}) || server.Get("v") != "1" {
		m.t.Errorf("want the old flags and the configuration %s, got:\n%s", m.configFile(key), manifest.Data)
	}
	return server
}

func TestRollback_KeepsEncryptionThatHasServed(t *testing.T) {
	for name, firstKey := range map[string]string{"encryption is enabled": "", "the key is rotated": "old"} {
		t.Run(name+" and another Pod fails", func(t *testing.T) {
			m := newEncryptionNode(t, firstKey)
			bad := m.revision("new", "--v=2", "web=bad")
			wantErrorText(t, m.apply(bad, lifecycle.RolledBack), "keeps its new encryption configuration")
			m.wantServer("new")
			m.apply(bad, lifecycle.Refused)

			m.write("kube-apiserver.yaml", "edited")
			if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed {
				t.Fatalf("Heal() = %s, %v", outcome, err)
			}
			m.wantServer("new")
			m.apply(m.revision("newer", "--v=2", "web=bad"), lifecycle.RolledBack)
			m.wantServer("newer")
		})
		t.Run(name+" and the API server crashes after it was ready", func(t *testing.T) {
			m := newEncryptionNode(t, firstKey)
			m.apply(m.revision("new", "--crash", "web=web:1"), lifecycle.RolledBack)
			m.wantServer("new")
		})
	}
	t.Run("the KMS plugin and its socket stay, but not another new Pod", func(t *testing.T) {
		m := newEncryptionNode(t, "")
		m.apply(m.revision("kms", "--v=2", "web=web:1", "other=bad"), lifecycle.RolledBack)
		server := m.wantServer("kms")
		if socket, err := controlplane.HostFile(m.read("kube-apiserver.yaml").Pod, server.Container, "/run/kms/socket"); socket != "/var/run/kms/socket" {
			t.Errorf("the socket is %q on the host (%v)", socket, err)
		}
		if got, want := m.files(), "kms.yaml=kms:v1.37.2 kube-apiserver.yaml=kube-apiserver:v1.37.2 web.yaml=web:1"; got != want {
			t.Errorf("files = %s, want %s", got, want)
		}
		m.apply(m.revision("kms", "--v=2", "web=web:1"), lifecycle.Confirmed)
	})

	// interrupt stops the agent during the first check of the new API server.
	interrupt := func(m *encryptionNode, next state.Revision, isObserved bool) {
		ctx, cancel := context.WithCancel(m.t.Context())
		judge := m.judge
		m.judge = func(ctx context.Context, want health.DesiredState) error {
			if isObserved {
				_ = judge(ctx, want) // The result is lost with the agent.
			}
			cancel()
			return context.Cause(ctx)
		}
		if outcome, err := m.Apply(ctx, next); outcome != lifecycle.Interrupted {
			m.t.Fatalf("Apply() = %s, %v", outcome, err)
		}
		m.stop()
		m.start()
		m.observe()
	}
	t.Run("the next agent knows that the API server was ready", func(t *testing.T) {
		m := newEncryptionNode(t, "old")
		interrupt(m, m.revision("new", "--crash", "web=web:1"), true)
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
			t.Fatalf("Resume() = %s, %v", outcome, err)
		}
		m.wantServer("new")
	})
	t.Run("an API server that became ready without the agent counts in an operator's rollback", func(t *testing.T) {
		m := newEncryptionNode(t, "old")
		interrupt(m, m.revision("new", "--v=2", "web=web:1"), false)
		if _, err := m.RollBack("an operator asked"); err != nil {
			t.Fatal(err)
		}
		if outcome, err := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
			t.Fatalf("Resume() = %s, %v", outcome, err)
		}
		m.wantServer("new")
	})
	t.Run("a fix may not drop it either", func(t *testing.T) {
		m := newEncryptionNode(t, "")
		interrupt(m, m.revision("new", "--v=2", "web=bad"), true)
		wantErrorText(t, m.apply(m.revision("", "--v=3", "web=web:1"), lifecycle.Refused), "without --encryption-provider-config")
	})
}

func TestRollback_RestoresEncryptionIfTheAPIServerWasNeverReady(t *testing.T) {
	m := newEncryptionNode(t, "old")
	err := m.apply(m.revision("broken", "--v=2", "web=web:1"), lifecycle.RolledBack)
	wantErrorText(t, err, "their key is in "+m.configFile("broken"))
	m.wantServer("old")
}
