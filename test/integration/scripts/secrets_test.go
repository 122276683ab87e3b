package scripts

import (
	"encoding/base64"
	"encoding/hex"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
)

// vault is a site whose Pod mounts files that sops has encrypted (testdata/secrets, for the key age.txt of internal/sops). All that perch says is kept in
// the file said, and all that receivers of notifications are told in told.
type vault struct {
	*site
	agent *process
}

func newVault(t *testing.T) *vault {
	t.Helper()
	v := &vault{site: newSite(t, buildPerch(t))}
	v.key("age.txt")
	v.configure("perch.yaml", "main", "state", strings.ReplaceAll(`secrets: {identities: [WORK/key]}
metrics: {textfile: WORK/perch.prom}
notifications:
- {url: "SERVER/json", events: [Confirmed, RolledBack, Degraded, Recovered, Refused, Stale]}
- {url: "SERVER/slack", format: slack, events: [Confirmed, RolledBack, Degraded, Recovered, Refused, Stale]}
`, "SERVER", v.receiver()))
	v.write("perch.yaml", strings.NewReplacer("/state}", "/state, volumes: "+v.work+"/volumes}", "WORK", v.work).Replace(v.read("perch.yaml")))
	v.write("nodes.yaml", "apiVersion: perch/v1alpha1\nkind: Inventory\nnodes: [{name: cp-1}]\n")
	v.write("fleet/pods/kustomization.yaml", `namespace: kube-system
resources: [pod.yaml]
secretGenerator:
- {name: encryption, files: [config.yaml=encryption.sops.yaml]}
- {name: other, files: [password, settings.env]}
`)
	v.write("fleet/pods/pod.yaml", `apiVersion: v1
kind: Pod
metadata: {name: a}
spec:
  containers: [{name: a, image: "example.com/a:1", volumeMounts: [{name: encryption, mountPath: /e}, {name: other, mountPath: /o}]}]
  volumes: [{name: encryption, secret: {secretName: encryption}}, {name: other, projected: {sources: [{secret: {name: other}}]}}]
`)
	for _, file := range []string{"password", "settings.env"} {
		v.write("fleet/pods/"+file, v.fixture(file))
	}
	return v
}

// receiver keeps what it is sent.
func (v *vault) receiver() string {
	var one sync.Mutex
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		one.Lock()
		defer one.Unlock()
		v.add("told", r.Body)
	}))
	v.t.Cleanup(server.Close)
	return server.URL
}

func (v *vault) add(name string, text io.Reader) {
	file, err := os.OpenFile(filepath.Join(v.work, name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = io.Copy(file, text)
	}
	if err != nil {
		v.t.Error(err)
		return
	}
	file.Close() //nolint:errcheck // a test reads it
}

func (v *vault) fixture(name string) string {
	return manual.Read(v.t, "test/integration/scripts/testdata/secrets/"+name)
}

func (v *vault) key(name string) {
	v.write("key", manual.Read(v.t, "internal/sops/testdata/keys/"+name))
}

// commits has the agent sync the repository as it is, and asks perch for all that it knows. It returns what it was said.
func (v *vault) commits(message string) string {
	v.t.Helper()
	v.sh("cd fleet; git add -A; git commit -q --allow-empty -m '" + message + "'; git push -q origin HEAD:main")
	return v.asks(`perch plan; perch plan -o json; perch sync --wait`)
}

func (v *vault) asks(commands string) string {
	v.t.Helper()
	said := v.sh(`
perch() { command perch "$@" --config perch.yaml 2>&1 || echo "[exit code $?]"; }
` + commands + `
perch status; perch status -o json; perch history; perch history -o json
for route in v1/status metrics; do curl -s --unix-socket state.sock http://perch/$route || echo "[no agent]"; done
for output in text json markdown; do command perch diff HEAD~1 HEAD fleet --nodes nodes.yaml -o $output 2>&1 || true; done
command perch validate fleet 2>&1 || true; command perch validate fleet --nodes nodes.yaml -o json 2>&1 || true
`)
	v.add("said", strings.NewReader(said))
	return said
}

// mounted returns a file as the Pod reads it.
func (v *vault) mounted(name string) string {
	v.t.Helper()
	for _, line := range strings.Split(v.read("manifests/a.yaml"), "\n") {
		if _, digest, is := strings.Cut(line, "path: /etc/kubernetes/perch/volumes/"); is {
			if text := v.read("volumes/" + digest + "/" + name); text != "" {
				return text
			}
		}
	}
	return ""
}

// leaks returns the files below the test's folder that hold a secret in any way, but for those that Pods mount, the key, and what somebody else has written.
func (v *vault) leaks() (places, mounted []string) {
	v.t.Helper()
	var needles []string
	for _, secret := range []string{"hunter2", "aHVudGVyMi1", "AGE-SECRET-KEY-1"} { // the second is how an encryption key begins that is written in base64
		needles = append(needles, secret, hex.EncodeToString([]byte(secret)))
		for shift := range 3 { // in base64 it depends on what stands before it; only whole characters of its own count
			encoded := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("x", shift) + secret))
			needles = append(needles, encoded[(shift*8+5)/6:(shift+len(secret))*8/6])
		}
	}
	err := filepath.WalkDir(v.work, func(path string, entry fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, v.work+"/")
		if err != nil || name == "fleet" || name == "fleet.git" || name == "key" {
			if entry != nil && entry.IsDir() {
				return fs.SkipDir
			}
			return err
		}
		if !entry.Type().IsRegular() {
			return nil
		}
		text := v.read(name)
		for _, needle := range needles {
			if !strings.Contains(text, needle) {
				continue
			}
			if strings.HasPrefix(name, "volumes/") && strings.Count(name, "/") > 1 {
				mounted = append(mounted, name)
			} else {
				places = append(places, name+" has "+needle)
			}
			break
		}
		return nil
	})
	if err != nil {
		v.t.Error(err)
	}
	return places, mounted
}

func TestNothingThatPerchWritesOrSaysHoldsASecret(t *testing.T) {
	v := newVault(t)
	encryption := "fleet/pods/encryption.sops.yaml"
	v.write(encryption, v.fixture("first.yaml"))
	v.sh("cd fleet; git add -A; git commit -q -m first; git push -q origin HEAD:main")
	v.agent = v.run("perch.yaml")
	v.agent.says("agent started", 1)
	v.answers("state.sock")
	v.asks("perch sync --wait")
	if got := v.mounted("password"); got != "hunter2-password\n" {
		t.Fatalf("the Pod reads the password %q", got)
	}
	if got := v.mounted("settings.env"); got != "PASSWORD=hunter2-env\n" {
		t.Errorf("the Pod reads the settings %q", got)
	}
	first, manifest := v.mounted("config.yaml"), v.read("manifests/a.yaml")

	v.write(encryption, v.fixture("shared.yaml"))
	v.commits("another node may open it")
	if v.read("manifests/a.yaml") != manifest {
		t.Error("sops updatekeys has restarted the Pod")
	}
	v.write(encryption, v.fixture("second.yaml"))
	says(t, v.commits("another key"), "changed: file encryption/config.yaml", "encrypted file with digest")
	second := v.mounted("config.yaml")
	if second == first || !strings.Contains(second, "aHVudGVyMi1zZWNvbmQt") {
		t.Errorf("the Pod reads %q", second)
	}

	for _, bad := range []struct{ message, text, says string }{
		{"for another node alone", v.fixture("foreign.yaml"), "is encrypted for age1ymyk4hyan0epqa0f9xx00zl03q4d3rz2449nmx9gzn3wqq0ee3tspnm4t8"},
		{"changed without sops", strings.Replace(v.fixture("second.yaml"), "name: key1", "name: key2", 1), "was modified"},
		{"in plain text", second, "is in plaintext"},
	} {
		v.write(encryption, bad.text)
		says(t, v.commits(bad.message), bad.says)
		if v.mounted("config.yaml") != second {
			t.Errorf("%s: the Pod reads %q", bad.message, v.mounted("config.yaml"))
		}
	}

	v.sh("for file in volumes/*/password; do echo mine > $file; done")
	v.asks("perch sync --wait")
	if got := v.mounted("password"); got != "hunter2-password\n" {
		t.Errorf("after an edit by hand the Pod reads the password %q", got)
	}
	v.asks(`perch rollback "$(git -C fleet rev-parse ":/^first")"`)
	if got := v.mounted("config.yaml"); got != first {
		t.Errorf("after a rollback the Pod reads %q", got)
	}
	v.eventually("both receivers were told", func() bool {
		return strings.Contains(v.read("told"), `"event":"Refused","`) && strings.Contains(v.read("told"), "*Refused*")
	})
	v.agent.signal(syscall.SIGTERM)
	v.agent.ExitCode()
	v.key("other.txt")
	v.write(encryption, v.fixture("rotated.yaml"))
	v.sh("cd fleet; git add -A; git commit -q -m rotated; git push -q origin HEAD:main")
	says(t, v.asks("perch release; perch once -v"), "is encrypted for age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj, but this node can only decrypt files for age1ymyk")

	places, mounted := v.leaks()
	if len(places) > 0 {
		t.Errorf("a secret is in\n%s", strings.Join(places, "\n"))
	}
	if len(mounted) < 4 { // else it would not be found elsewhere either
		t.Errorf("it is found only in %q", mounted)
	}
}

func TestSecretManifest_OnANode(t *testing.T) {
	const secret = "fleet/pods/secret.yaml"
	v := newVault(t)
	v.write("fleet/pods/kustomization.yaml", "namespace: kube-system\nresources: [pod.yaml, secret.yaml]\nsecretGenerator: [{name: other, files: [password]}]\n")
	v.write(secret, v.fixture("manifest.yaml"))
	v.sh("cd fleet; git add -A; git commit -q -m first; git push -q origin HEAD:main")
	v.agent = v.run("perch.yaml")
	v.agent.says("agent started", 1)
	v.answers("state.sock")
	v.asks("perch sync --wait")
	manifest := v.read("manifests/a.yaml")
	checkUnchanged := func(step string) {
		t.Helper()
		if token, blob := v.mounted("token"), v.mounted("blob"); token != "hunter2-token" || blob != "hunter2-blob" {
			t.Fatalf("%s: the Pod reads %q and %q", step, token, blob)
		}
		if v.read("manifests/a.yaml") != manifest {
			t.Fatalf("%s: the Pod has restarted", step)
		}
	}
	checkUnchanged("first sync")

	// The rendered Secret stays the same, since the kustomization sets the namespace.
	v.write(secret, strings.Replace(v.fixture("manifest.yaml"), "namespace: default", "namespace: kube-system", 1))
	says(t, v.commits("edit without sops"), `file "pods/secret.yaml" was modified after encryption`)
	checkUnchanged("tampering")

	v.write(secret, v.fixture("manifest-shared.yaml"))
	v.commits("add a recipient")
	checkUnchanged("updatekeys")

	v.key("other.txt")
	v.sh("for file in volumes/*/token; do echo edited > $file; done")
	v.asks("perch sync --wait")
	checkUnchanged("drift repair with the new key")

	if places, _ := v.leaks(); len(places) > 0 {
		t.Errorf("a secret is in\n%s", strings.Join(places, "\n"))
	}
}
