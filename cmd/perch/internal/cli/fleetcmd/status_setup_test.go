package fleetcmd

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// newSetupSite returns a cluster with the given nodes, of which those named cp-* have the control-plane role.
func newSetupSite(t *testing.T, nodes ...string) *waitSite {
	t.Helper()
	s := &waitSite{t: t, repo: gittest.New(t), cluster: fakes.NewCluster(nodes...)}
	s.kubeconfig = serveCluster(t, s.cluster)
	s.repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: base, nodeNames: ['*']}]\n")
	s.repo.Write("base/kustomization.yaml", "resources: [pod.yaml]\n")
	s.repo.Write("base/pod.yaml",
		"{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: b}, spec: {containers: [{name: a, image: 'a:1'}]}}\n")
	s.repo.CommitAll("Adopt")
	for _, node := range nodes {
		if strings.HasPrefix(node, "cp-") {
			s.patch(node, `{"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}`)
		}
	}
	t.Chdir(s.repo.Dir)
	return s
}

func (s *waitSite) syncWith(node string, settings ...string) {
	s.t.Helper()
	syncAgent(s.t, node, s.repo.Dir, s.kubeconfig, settings...)
}

// syncAsService is like syncWith, but adds the interval of the polls, which only the service publishes.
func (s *waitSite) syncAsService(node string, settings ...string) {
	s.t.Helper()
	s.syncWith(node, settings...)
	recorder := httptest.NewRecorder()
	s.cluster.ServeHTTP(recorder, httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, fakes.NodesPath+"/"+node, nil))
	var object metav1.PartialObjectMetadata
	if err := json.Unmarshal(recorder.Body.Bytes(), &object); err != nil {
		s.t.Fatal(err)
	}
	overview := strings.Replace(object.Annotations["perch/overview"], "{", `{"pollGapSeconds": 30, `, 1)
	s.patch(node, fmt.Sprintf(`{"metadata": {"annotations": {"perch/overview": %q}}}`, overview))
}

func (s *waitSite) printStatus(args ...string) string {
	s.t.Helper()
	var out strings.Builder
	cmd := NewFleetCommand(&cli.Options{ConfigPath: filepath.Join(s.t.TempDir(), "none")})
	cmd.SetOut(&out)
	cmd.SetArgs(append([]string{"status", "--kubeconfig", s.kubeconfig}, args...))
	if err := cmd.ExecuteContext(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	return out.String()
}

func (s *waitSite) readReport() (report fleetview.Report) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(s.printStatus("-o=json")), &report); err != nil {
		s.t.Fatal(err)
	}
	return report
}

// newAgeKey returns the setting for a new key file, and its public key.
func newAgeKey(t *testing.T) (setting, recipient string) {
	t.Helper()
	//lint:ignore SA1019 perch setup creates this kind of key.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "age.txt")
	if err := os.WriteFile(file, []byte(identity.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return "secrets: {identities: [" + file + "]}", identity.Recipient().String()
}

func TestStatus_ListsRecipients(t *testing.T) {
	s := newSetupSite(t, "cp-1", "cp-2", "cp-3", "cp-4", "w-1")
	shared, sharedKey := newAgeKey(t)
	worker, workerKey := newAgeKey(t)
	s.syncWith("cp-1", shared)
	s.syncWith("cp-2", shared)
	s.syncWith("cp-3")
	s.syncWith("w-1", worker)
	wantRecipients := func(t *testing.T, keys []string, missing ...string) {
		t.Helper()
		if got, want := s.readReport().Recipients, (fleetview.Recipients{ControlPlane: keys, Missing: missing}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}

	t.Run("a shared key is listed once, and the nodes without a key or an agent are named", func(t *testing.T) {
		wantRecipients(t, []string{sharedKey}, "cp-3", "cp-4")
	})
	t.Run("a worker's key is listed under its name", func(t *testing.T) {
		nodes := s.readReport().Groups[0].Nodes
		if last := nodes[len(nodes)-1]; last.Name != "w-1" || !slices.Equal(last.Recipients, []string{workerKey}) {
			t.Errorf("node %s has the recipients %q", last.Name, last.Recipients)
		}
	})
	t.Run("a reinstalled node replaces its key", func(t *testing.T) {
		own, ownKey := newAgeKey(t)
		s.syncWith("cp-1", own)
		s.syncWith("cp-2", own)
		wantRecipients(t, []string{ownKey}, "cp-3", "cp-4")
		s.syncWith("cp-1", shared)
		s.syncWith("cp-2", shared)
	})
	t.Run("only a single well-formed key is accepted", func(t *testing.T) {
		sshKey := "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHsKLqeplhpW+uObz5dvMgjz1OxfM/XXUB+VHtZ6isGN"
		published, err := json.Marshal([]string{workerKey + "," + sharedKey, workerKey + "\n", sshKey + " ," + workerKey,
			"\x1b[2J" + workerKey, "age1" + strings.Repeat("q", 3000), sshKey})
		if err != nil {
			t.Fatal(err)
		}
		overview := fmt.Sprintf(`{"setup": {"recipients": %s}}`, published)
		s.patch("cp-3", fmt.Sprintf(`{"metadata": {"annotations": {"perch/overview": %q}}}`, overview))
		wantRecipients(t, []string{sharedKey, sshKey}, "cp-4")
		s.syncWith("cp-3")
	})
	t.Run("a worker that claims to be an etcd host or to run an API server is not listed", func(t *testing.T) {
		s.patch("w-1", `{"metadata": {"labels": {"perch/etcd-host": "true"}}}`)
		wantRecipients(t, []string{sharedKey}, "cp-3", "cp-4")
		s.patch("w-1", `{"metadata": {"annotations": {"perch/kubernetes": "{\"version\": \"1.36.3\"}"}}}`)
		wantRecipients(t, []string{sharedKey}, "cp-3", "cp-4", "w-1")
	})
}

func TestStatus_SaysWhatIsLeftBeforeProduction(t *testing.T) {
	s := newSetupSite(t, "cp-1")
	wantLine := func(t *testing.T, want string) {
		t.Helper()
		text := s.printStatus()
		_, line, _ := strings.Cut(text, "Production:")
		if line, _, _ = strings.Cut(line, ";"); strings.TrimSpace(line) != want || !strings.Contains(text, "Well: ") {
			t.Errorf("got the following, want a well fleet with the line %q:\n%s", want, text)
		}
	}
	t.Run("a commit status is no monitoring", func(t *testing.T) {
		token := filepath.Join(t.TempDir(), "token")
		s.syncAsService("cp-1", "notifications: [{url: 'https://git.example.com/a/b', format: gitea, cluster: a, bearerTokenFile: "+token+"}]")
		wantLine(t, "still needs monitoring and signed commits")
	})
	for _, setting := range []string{"metrics: {listen: '9435'}", "metrics: {textfile: $DIR/perch.prom}", "notifications: [{url: 'https://example.com'}]"} {
		t.Run(setting, func(t *testing.T) {
			s.syncWith("cp-1", setting)
			wantLine(t, "still needs monitoring and signed commits")
			s.syncAsService("cp-1", setting)
			wantLine(t, "still needs signed commits")
		})
	}
	t.Run("the line disappears", func(t *testing.T) {
		dir := t.TempDir()
		signer, key := gittest.NewKey(t)
		signers := "ada@example.com " + string(ssh.MarshalAuthorizedKey(signer.PublicKey()))
		for name, text := range map[string]string{"key": gittest.EncodePEM(t, key), "signers": signers} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s.repo.Git("-c", "gpg.format=ssh", "-c", "user.signingKey="+dir+"/key", "commit", "-S", "--allow-empty", "-m", "Sign")
		s.syncAsService("cp-1", "metrics: {listen: '9435'}",
			"source: {url: "+s.repo.Dir+", verify: {mode: required, allowedSigners: "+dir+"/signers}}")
		wantLine(t, "")
		if production := s.readReport().Production; production != nil {
			t.Errorf("got %+v in JSON", production)
		}
	})
}
