//go:build e2efleet

package hosts

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/minio"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	webhookSecret = "secret-path-of-the-webhook"
	wrongS3Key    = "a-mistyped-s3-key"
	s3KeyFile     = "secrets/s3-key.sops.txt"
)

var recipientPattern = regexp.MustCompile(`age1\w+`)

// settingsRig is a cluster whose agents get an S3 server and a chat webhook from the fleet file.
type settingsRig struct {
	*rig
	store *minio.Server
	// storeURL and webhookURL are reachable from the nodes.
	storeURL, webhookURL string
	// keyFile is the private key that is kept off the nodes, and recipient is its public key.
	keyFile, recipient string
	// tools is a line of a script that puts sops on the PATH.
	tools string

	mutex         sync.Mutex
	notifications []string
}

// TestSettings_OnThreeNodes follows the manual from `perch setup` to a restore. Only the restore runs commands on the nodes.
func TestSettings_OnThreeNodes(t *testing.T) {
	r := newSettingsRig(t)
	before := r.describeProcesses()
	r.step("one commit turns on copies and metrics", r.turnOn)
	r.step("a wrong key fails only its own commit, and is notified", r.pushWrongKey)
	r.step("a pause holds back the fix", r.pushFixDuringPause)
	if after := r.describeProcesses(); !slices.Equal(before, after) {
		t.Errorf("a container or an agent has restarted:\n%q\nbecame\n%q", before, after)
	}
	r.step("no credential is published or logged", r.wantNoCredentials)
	r.step("a backup from the store is restored", r.restoreFromStore)
}

func newSettingsRig(t *testing.T) *settingsRig {
	t.Helper()
	r := &settingsRig{rig: newStackedRig(t, 3), store: minio.Start(t), keyFile: filepath.Join(t.TempDir(), "key.txt")}
	sops, err := built.Sops()
	r.check(err)
	r.tools = "PATH=$PATH:" + filepath.Dir(sops) + "\n"
	r.recipient = recipientPattern.FindString(r.inClone("age-keygen -o "+r.keyFile, 0))

	storeListener := r.listen()
	r.store.Serve(t, storeListener)
	r.storeURL = fmt.Sprintf("http://%s/%s", storeListener.Addr(), minio.Bucket)

	// The certificate of httptest covers the name under which the nodes know this machine.
	webhook := &httptest.Server{Listener: r.listen(), Config: &http.Server{Handler: http.HandlerFunc(r.receive), ReadHeaderTimeout: time.Minute}}
	webhook.StartTLS()
	t.Cleanup(webhook.Close)
	r.webhookURL = strings.Replace(webhook.URL, r.Switch.IP, cluster.EndpointName, 1) + "/" + webhookSecret
	r.awaitFleet()
	r.git.Write("secrets/ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: webhook.Certificate().Raw})))
	return r
}

func (r *settingsRig) listen() net.Listener {
	listener, err := new(net.ListenConfig).Listen(r.t.Context(), "tcp", r.Switch.IP+":0")
	r.check(err)
	return listener
}

func (r *settingsRig) receive(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil || request.URL.Path != "/"+webhookSecret {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.notifications = append(r.notifications, string(body))
}

func (r *settingsRig) listNotifications() []string {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return slices.Clone(r.notifications)
}

// readLog returns the log of a node's agent.
func (r *settingsRig) readLog(h *node.Host) string {
	log, err := os.ReadFile(h.MemoryPath("/var/log/perch.log"))
	r.check(err)
	return string(log)
}

// describeProcesses returns a list that changes whenever a container of the control plane or an agent starts.
func (r *settingsRig) describeProcesses() (processes []string) {
	for _, h := range r.ControlPlanes {
		containers, err := h.Containers(r.t.Context())
		r.check(err)
		containers = slices.DeleteFunc(containers, func(c *runtimeapi.Container) bool { // The drill of a backup runs Pods of its own.
			return c.GetLabels()["io.kubernetes.pod.name"] != c.GetMetadata().GetName()+"-"+h.Name
		})
		starts := strings.Count(r.readLog(h), "agent started")
		if len(containers) < len(cluster.Components) || starts == 0 {
			r.t.Fatalf("%s has %d containers, and %d starts of the agent", h.Name, len(containers), starts)
		}
		for _, c := range containers {
			processes = append(processes, fmt.Sprintf("%s %s %s %s", h.Name, c.GetMetadata().GetName(), c.GetId(), c.GetState()))
		}
		processes = append(processes, fmt.Sprintf("%s agent %d", h.Name, starts))
	}
	slices.Sort(processes)
	return processes
}

// listProductionGaps returns the nodes that lack each requirement of the production checklist.
func (r *settingsRig) listProductionGaps() map[string][]string {
	var status struct {
		Production struct {
			Gaps []struct {
				Name  string
				Nodes []string
			}
		}
	}
	r.check(json.Unmarshal([]byte(r.inClone("perch fleet status -o json 2>/dev/null", 0)), &status))
	gaps := map[string][]string{}
	for _, gap := range status.Production.Gaps {
		gaps[gap.Name] = gap.Nodes
	}
	return gaps
}

func (r *settingsRig) turnOn() {
	nodes := len(r.ControlPlanes)
	if gaps := r.listProductionGaps(); len(gaps["backups"]) != nodes || len(gaps["monitoring"]) != nodes {
		r.t.Errorf("gaps before the commit = %q, want backups and monitoring on all nodes", gaps)
	}
	nodeKeys := recipientPattern.FindAllString(r.inClone(manual.Blocks(r.t, "docs/secrets.md", "Set up", "sh")[0], 0), -1)
	if len(nodeKeys) != len(r.ControlPlanes) {
		r.t.Fatalf("public keys = %q, want one for each node", nodeKeys)
	}
	rules := manual.Blocks(r.t, "docs/secrets.md", "Set up", "yaml")[0]
	r.git.Write(".sops.yaml", strings.ReplaceAll(rules, "age1…, age1…", strings.Join(append(nodeKeys, r.recipient), ", ")))
	r.git.Git("add", ".sops.yaml")
	r.git.Write("secrets/slack-url.sops.txt", r.webhookURL+"\n")
	r.git.Write("secrets/s3-id.sops.txt", minio.AccessKeyID+"\n")
	r.git.Write(s3KeyFile, minio.SecretKey+"\n")
	settings := strings.NewReplacer("age1…", r.recipient, "https://s3.example.com/backups", r.storeURL, "format: slack", "format: slack, caFile: secrets/ca.pem").
		Replace(manual.Blocks(r.t, "docs/fleet-file.md", "Agent settings", "yaml")[0])
	commands := strings.Replace(manual.Blocks(r.t, "docs/fleet-file.md", "Agent settings", "sh")[0], " && git push", "", 1)
	r.inClone(r.tools+"cat >> perch.yaml <<'END'\n"+settings+"END\n"+commands, 0, "runs on 3 of 3 nodes")

	for _, h := range r.ControlPlanes {
		if metrics := r.readMetrics(h); !strings.Contains(metrics, "perch_build_info") {
			r.t.Errorf("%s serves other metrics:\n%s", h.Name, metrics)
		}
	}
	// The members take their first backups five minutes apart, so only one has a backup yet.
	testutil.Await(r.t, 3*time.Minute, "the store has an encrypted copy", func() bool {
		return slices.ContainsFunc(r.store.List(r.t), func(key string) bool {
			return strings.HasSuffix(key, ".tar.zst.age") && !strings.Contains(key, "write-test")
		})
	})
	testutil.Await(r.t, 3*time.Minute, "the line about production counts the copy and the monitoring", func() bool {
		gaps := r.listProductionGaps()
		return len(gaps["backups"]) < nodes && len(gaps["monitoring"]) == 0 && len(gaps["signatures"]) == nodes
	})
}

func (r *settingsRig) readMetrics(h *node.Host) string {
	request, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, "http://127.0.0.1:9435/metrics", nil)
	r.check(err)
	client := http.Client{Transport: &http.Transport{DialContext: h.Dial, DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Do(request)
	r.check(err)
	defer response.Body.Close() //nolint:errcheck // The body is only read.
	body, err := io.ReadAll(response.Body)
	r.check(err)
	return string(body)
}

// pushS3Key commits another secret key.
func (r *settingsRig) pushS3Key(key string) {
	r.git.Write(s3KeyFile, key+"\n")
	r.inClone(r.tools+"sops encrypt --in-place "+s3KeyFile+" && git commit -qam 'Change the S3 key'", 0)
}

func (r *settingsRig) pushWrongKey() {
	const cause = "SignatureDoesNotMatch"
	r.pushS3Key(wrongS3Key)
	r.inClone("perch fleet wait --timeout 5m", 4, "do not work on node", cause)
	r.git.Commit("README.md", "This commit leaves the settings alone.\n")
	r.inClone("perch fleet wait --timeout 5m", 0, "runs on 3 of 3 nodes", "not caused by this commit", cause)
	r.inClone("perch fleet status", 0, "Needs attention", cause)
	for _, h := range r.ControlPlanes {
		testutil.Await(r.t, 2*time.Minute, "the webhook is told about "+h.Name, func() bool {
			return slices.ContainsFunc(r.listNotifications(), func(text string) bool {
				return strings.Contains(text, h.Name) && strings.Contains(text, "agent settings")
			})
		})
	}
}

func (r *settingsRig) pushFixDuringPause() {
	r.inClone("perch fleet pause --reason freeze", 0)
	r.pushS3Key(minio.SecretKey)
	testutil.Await(r.t, 2*time.Minute, "all nodes hold back the fix", func() bool {
		output := r.inClone("perch fleet wait --timeout 10s", 4, "timed out", "runs on 0 of 3 nodes")
		_, result, _ := strings.Cut(output, "timed out")
		return strings.Count(result, "are pending: the rollout is paused") == len(r.ControlPlanes)
	})
	r.inClone("perch fleet resume", 0)
	if output := r.inClone("perch fleet wait --timeout 5m", 0, "runs on 3 of 3 nodes"); strings.Contains(output, "not caused by") {
		r.t.Error("the wait still mentions the wrong key")
	}
	r.awaitOnLaptop("perch fleet status", "Verdict: Well")
}

func (r *settingsRig) wantNoCredentials() {
	for _, path := range []string{"/api/v1/nodes", "/api/v1/events"} {
		var list json.RawMessage
		r.check(r.Do(r.t.Context(), http.MethodGet, path, nil, &list))
		r.wantNoCredential(path, string(list), "agent settings|perch/settings")
	}
	r.wantNoCredential("the fleet's status", r.inClone("perch fleet status -o json", 0), "Applied")
	r.wantNoCredential("the notifications", strings.Join(r.listNotifications(), "\n"), "agent settings")
	for _, h := range r.ControlPlanes {
		r.wantNoCredential("the log of "+h.Name, r.readLog(h), "agent settings")
		r.wantNoCredential("the status of "+h.Name, r.inClone("perch status -o json "+h.Name, 0), `"settings"`)
	}
}

// wantNoCredential checks a text, which must match a pattern to prove that it is the right one.
func (r *settingsRig) wantNoCredential(name, text, pattern string) {
	r.t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		r.t.Errorf("%s: nothing matches %q", name, pattern)
	}
	for _, credential := range []string{minio.AccessKeyID, minio.SecretKey, wrongS3Key, webhookSecret} {
		if strings.Contains(text, credential) || strings.Contains(text, base64.RawStdEncoding.EncodeToString([]byte(credential))) {
			r.t.Errorf("%s: found the credential %q", name, credential)
		}
	}
}

// restoreFromStore follows "Restore a backup" in docs/disaster.md.
func (r *settingsRig) restoreFromStore() {
	first := r.ControlPlanes[0]
	r.createSecret("saved")
	name := backupNamePattern.FindString(r.on(first, "perch etcd backup")) + ".age"
	r.createSecret("later")

	copied := filepath.Join(r.t.TempDir(), name)
	r.store.Client(r.t, "cp", "s3/"+minio.Bucket+"/production/"+name, copied)
	r.inClone(fmt.Sprintf("age -d -i %s %s | zstd -qdo %[2]s.tar", r.keyFile, copied), 0)
	archive, err := os.ReadFile(copied + ".tar")
	r.check(err)
	r.wantNoCredential("the backup", string(archive), "perch/settings")

	for _, h := range r.ControlPlanes {
		r.on(h, "install -m 600 "+r.keyFile+" key.txt")
	}
	r.restoreTogether(r.ControlPlanes, "perch etcd restore "+name+" --identity key.txt --yes")
	r.awaitOnlySecret("saved")
	for _, h := range r.ControlPlanes {
		r.on(h, "perch release")
	}
	r.awaitFleet()
}
