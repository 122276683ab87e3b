package scripts

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
)

// setupNode is a site with a simulated kubelet and a replacement for systemctl. Like a node on which the Debian package
// was just installed, it has an enabled unit and no repository in its agent configuration.
type setupNode struct {
	*site
	url string
}

// setupConfig isolates a test from the machine's own kubelet and cluster.
const setupConfig = `# Managed by the platform team.
apiVersion: perch/v1alpha1
kind: AgentConfiguration
node: {name: cp-1}

kubelet: {staticPodPath: WORK/manifests, rootDir: WORK, healthz: "HEALTHZ", kubeconfig: WORK/kubelet.conf, restart: []}
runtime: {endpoint: "unix://WORK/cri.sock"}   # Not containerd.
health: {soak: 1ms}
state: {dir: WORK/state, volumes: WORK/volumes}
`

// buildSetupTools returns a directory with perch and the simulated kubelet.
func buildSetupTools(t *testing.T) string {
	t.Helper()
	bin := t.TempDir()
	for name, dir := range map[string]string{"perch": buildPerch(t), "fakekubelet": buildFakeKubelet(t)} {
		if err := os.Symlink(filepath.Join(dir, name), filepath.Join(bin, name)); err != nil {
			t.Fatal(err)
		}
	}
	return bin
}

func newSetupNode(t *testing.T, bin string) *setupNode {
	t.Helper()
	n := &setupNode{site: newSite(t, bin)}
	n.url = n.work + "/fleet.git"
	kubelet := exec.CommandContext(t.Context(), filepath.Join(bin, "fakekubelet"), n.work) //nolint:gosec // The test has built it.
	agenttest.Start(t, kubelet)
	n.eventually("the kubelet is ready", func() bool { return n.read("healthz") != "" })
	n.write("perch.yaml", strings.NewReplacer("WORK", n.work, "HEALTHZ", strings.TrimSpace(n.read("healthz"))).Replace(setupConfig))

	n.sh("mkdir unit; touch unit/enabled")
	n.write("unit/systemctl", manual.Read(t, "test/framework/node/systemctl.sh"))
	n.write("unit/config", n.work+"/perch.yaml")
	n.sh("chmod +x unit/systemctl")
	n.bin = n.work + "/unit:" + bin
	t.Cleanup(func() { n.sh("systemctl stop perch") })
	return n
}

// perch runs a command, checks its exit code and its output, and returns that output.
func (n *setupNode) perch(command string, wantCode int, want ...string) string {
	n.t.Helper()
	output := n.sh("code=0; perch " + command + " --config $PWD/perch.yaml 2>&1 || code=$?; echo $code > code")
	if code := strings.TrimSpace(n.read("code")); code != fmt.Sprint(wantCode) {
		n.t.Fatalf("perch %s exited with code %s, want %d:\n%s", command, code, wantCode, output)
	}
	says(n.t, output, want...)
	return output
}

// addPod adds a Pod to the repository, and returns its manifest.
func (n *setupNode) addPod(name, spec string) string {
	manifest := "apiVersion: v1\nkind: Pod\nmetadata: {name: " + name + ", namespace: kube-system}\nspec:\n" + spec
	n.write("fleet/pods/"+name+".yaml", manifest)
	n.sh("cd fleet; sed -i 's/pod.yaml/&, " + name + ".yaml/' pods/kustomization.yaml; git add -A; git commit -q -m " + name + "; git push -q origin HEAD:main")
	return manifest
}

func (n *setupNode) addEtcd() {
	n.addPod("etcd", `  containers:
  - {name: etcd, image: "registry.k8s.io/etcd:3.7.3-0", command: [etcd, --data-dir=/data], volumeMounts: [{name: data, mountPath: /data}]}
  volumes: [{name: data, hostPath: {path: `+n.work+"/etcd}}]\n")
}

func (n *setupNode) installPod() { n.write("manifests/a.yaml", n.read("fleet/pods/pod.yaml")) }

// snapshot describes every file that setup or an agent may write, except the record that a running agent replaces at each poll.
func (n *setupNode) snapshot() string {
	var omitted string
	if strings.Contains(n.sh("systemctl show perch"), "ActiveState=active") {
		omitted = " -not -path state -not -name '*last-sync.json*'"
	}
	return n.sh("cat perch.yaml; find perch.yaml age.txt unit manifests state volumes -not -name '*.log'" + omitted + " -printf '%p %i %T@\n' 2> /dev/null || true")
}

func (n *setupNode) wantUnchanged(before string) {
	n.t.Helper()
	if after := n.snapshot(); after != before {
		n.t.Errorf("the node changed from\n%s\nto\n%s", before, after)
	}
}

func (n *setupNode) wantUnit(active, enabled string) {
	n.t.Helper()
	says(n.t, n.sh("systemctl show perch"), "ActiveState="+active, "UnitFileState="+enabled)
}

func (n *setupNode) wantNoManifests() {
	n.t.Helper()
	if files := n.sh("ls -A manifests"); files != "" {
		n.t.Errorf("the manifest directory contains %s", files)
	}
}

func TestSetup_Scenarios(t *testing.T) {
	bin := buildSetupTools(t)
	for name, scenario := range map[string]func(*setupNode){
		"adopts a node and is idempotent":              adoptsIdempotently,
		"does not start an agent that would add a Pod": waitsForStart,
		"never bootstraps etcd without its flag":       forbidsBootstrap,
		"protects a replaced node if Git is down":      protectsWithoutGit,
		"starts nothing before the node has joined":    waitsForJoin,
		"keeps the settings of a running agent":        keepsWorkingSettings,
		"detects the settings of a control plane node": detectsControlPlane,
		"creates an age key and never replaces it":     createsAgeKey,
		"gives a key to a running node that is behind": addsAgeKeyLater,
		"leaves the keys to an operator who has some":  keepsOwnKeys,
		"authenticates to Git":                         authenticates,
		"rejects invalid input":                        rejectsInput,
		"leaves the service of another configuration":  leavesOtherService,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario(newSetupNode(t, bin))
		})
	}
}

func adoptsIdempotently(n *setupNode) {
	n.installPod()
	original, before := n.read("perch.yaml"), n.snapshot()
	n.perch("setup --dry-run --url "+n.url, 0, "set source.url", "enable and start perch.service", "would be started")
	n.wantUnchanged(before)

	n.perch("setup --url "+n.url, 0, "The agent is running. No Pod was restarted.")
	n.wantUnit("active", "enabled")
	if n.read("manifests/a.yaml") != n.read("fleet/pods/pod.yaml") {
		n.t.Error("the manifest was rewritten")
	}
	if got, want := n.read("perch.yaml"), original+"source:\n  url: "+n.url+"\netcd:\n  allowBootstrap: false\n"+
		"secrets:\n  identities: ["+n.work+"/age.txt]\n"; got != want {
		n.t.Errorf("got configuration\n%s\nwant\n%s", got, want)
	}
	says(n.t, n.sh("stat -c %a perch.yaml"), "600")

	before = n.snapshot()
	n.perch("setup -o json --url "+n.url, 0, `"outcome": "Running"`, `"actions": []`)
	n.perch("setup", 0, "No changes.")
	n.wantUnchanged(before)
}

func waitsForStart(n *setupNode) {
	n.perch("setup --url "+n.url, 6, "Pod kube-system/a starts", "disable perch.service", "--start")
	n.wantUnit("inactive", "disabled")
	n.perch("setup --no-start", 0, "not started")
	n.wantUnit("inactive", "disabled")
	n.wantNoManifests()
	n.perch("setup --start", 0, "applies the repository")
	n.runs("1")
}

func forbidsBootstrap(n *setupNode) {
	n.addEtcd()
	// The configuration is a copy of the first node's, and the fleet file still has that node's override.
	n.write("perch.yaml", n.read("perch.yaml")+"etcd: {mode: none, allowBootstrap: true}\n")
	n.write("fleet/perch.yaml", n.read("fleet/perch.yaml")+"overrides: [{guard: EtcdQuorum, of: a new cluster of kube-system/etcd}]\n")
	n.push("main", "2")
	for _, flags := range []string{"--no-start", "", "--start", "--start --coordination none"} {
		n.perch("setup --url "+n.url+" "+flags, 4, "could create a new etcd cluster", "--bootstrap-etcd")
		n.wantUnit("inactive", "disabled")
	}
	n.perch("once --alone --repair-drift", 4, "etcd.allowBootstrap is false")
	n.sh("systemctl start perch")
	n.answers("state/perch.sock")
	n.perch("sync --wait", 4, "etcd.allowBootstrap is false")
	n.wantNoManifests()

	n.perch("setup --bootstrap-etcd", 6, "keeps running with its previous settings")
	n.wantNoManifests()
	n.perch("setup --bootstrap-etcd --start", 0, "restart perch.service")
	n.eventually("etcd is installed", func() bool { return n.read("manifests/etcd.yaml") != "" })
}

func protectsWithoutGit(n *setupNode) {
	n.addEtcd()
	n.write("perch.yaml", n.read("perch.yaml")+"source: {url: "+n.url+"}\n")
	n.sh("mv fleet.git down.git")
	n.perch("setup --start", 1, "FAIL  git", "set etcd.allowBootstrap to false")
	n.sh("mv down.git fleet.git")
	n.perch("once", 4, "etcd.allowBootstrap is false")
	n.wantNoManifests()
}

func waitsForJoin(n *setupNode) {
	n.addEtcd()
	joined := strings.Split(n.read("perch.yaml"), "\n")[5]
	const unjoined = `kubelet: {config: /nonexistent/config.yaml, flags: [], healthz: "http://127.0.0.1:0/healthz", kubeconfig: /nonexistent/kubelet.conf}`
	n.write("perch.yaml", strings.Replace(n.read("perch.yaml"), joined, unjoined, 1))
	n.perch("setup --start --url "+n.url, 4, "FAIL  kubelet", "kubeadm join")
	n.perch("setup --start --bootstrap-etcd --dry-run", 1, "The kubelet is not set up")
	n.wantUnit("inactive", "disabled")

	n.write("perch.yaml", strings.Replace(n.read("perch.yaml"), unjoined, joined, 1))
	n.perch("once", 4, "etcd.allowBootstrap is false")
	n.wantNoManifests()
}

func keepsWorkingSettings(n *setupNode) {
	n.installPod()
	n.sh("git -C fleet.git tag v1 main; git -C fleet.git branch same main")
	n.perch("setup --tag v1 --url "+n.url, 0)
	n.push("next", "2")
	before := n.snapshot()
	n.perch("setup --start --url /nonexistent.git", 1, "FAIL  git", "No changes.")
	n.perch("setup --ref nonexistent", 1, "Fix: push the branch")
	n.perch("setup --ref next", 6, "Pod kube-system/a restarts", "No changes.")
	n.wantUnchanged(before)

	n.perch("setup --ref same", 0, `set source.tag to ""`, "restart perch.service", "No Pod was restarted.")
	says(n.t, n.read("perch.yaml"), "# Before perch setup: tag: v1\n")
}

func detectsControlPlane(n *setupNode) {
	n.sh("mkdir pki; touch pki/client.crt pki/client.key; rm pods-api/pods-api.sock")
	n.write("age.txt", manual.Read(n.t, "internal/sops/testdata/keys/age.txt"))
	n.write("manifests/kube-apiserver.yaml", n.addPod("kube-apiserver", `  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.36.3
    command: [kube-apiserver, --kubelet-client-certificate=/pki/client.crt, --kubelet-client-key=/pki/client.key]
    volumeMounts: [{name: pki, mountPath: /pki}]
  volumes: [{name: pki, hostPath: {path: `+n.work+"/pki}}]\n"))
	// Without health checks, nothing connects to the default ports of the kubelet and the API server.
	n.sh("sed -i 's/soak: 1ms/mode: none/' perch.yaml")
	n.perch("setup --no-start --coordination none --label zone=a --var rack=007 --url "+n.url, 0, "Fix: add --shutdown-watch-termination-grace-period=2s")
	says(n.t, n.read("perch.yaml"), `node: {name: cp-1, labels: {zone: a, node-role.kubernetes.io/control-plane: ""}, vars: {rack: "007"}}`,
		"api: {clientCertificate: "+n.work+"/pki/client.crt, clientKey: "+n.work+"/pki/client.key}", "identities: ["+n.work+"/age.txt]")
}

func authenticates(n *setupNode) {
	repository := &gittest.Repo{T: n.t, Dir: n.work + "/fleet"}
	n.sh("git -C fleet branch -M main")
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "s3cret" {
			http.Error(w, "unauthorized", http.StatusUnauthorized)
			return
		}
		repository.Backend(2).ServeHTTP(w, r)
	}))
	defer server.Close()
	n.write("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	n.write("token", "s3cret\n")
	command := "setup --no-start --ca-file ca.crt --url " + server.URL + "/fleet/.git"
	n.perch(command, 1, "FAIL  git")
	n.perch(command+" --token-file token", 0, "PASS  git", "set source.auth.tokenFile to "+n.work+"/token")
	n.perch("setup --no-start --username ada --password-file token", 0, "PASS  git", `set source.auth.tokenFile to ""`)
}

func rejectsInput(n *setupNode) {
	before := n.snapshot()
	for flags, want := range map[string]string{
		"":                                     "--url is required",
		"--url ''":                             "--url: must not be empty",
		"--url https://ada:s3cret@localhost/a": "--url (source.url)",
		"--url /a --ref a --tag b":             "--ref and --tag cannot be combined",
		"--url /a --ref 'a b'":                 "--ref (source.ref)",
		"--url /a --token-file s3cret":         "--token-file: must be the path of an existing file",
		"--url /a --label zone":                "--label: must be key=value",
		"--url /a --label 'zone=a b'":          "--label: ",
		"--url /a --coordination off":          "--coordination (kubernetes.coordination)",
		"--url /a --kubeconfig missing":        "--kubeconfig: missing does not exist",
	} {
		if output := n.perch("setup "+flags, 2, want, "nothing was changed"); strings.Contains(output, "s3cret") {
			n.t.Errorf("the output contains a secret:\n%s", output)
		}
	}
	n.perch("setup --url /a --start --no-start", 2)
	n.wantUnchanged(before)
	n.write("perch.yaml", n.read("perch.yaml")+"drift: never\n")
	n.perch("setup --url /a", 2, "perch.yaml line 10: drift")
}

func leavesOtherService(n *setupNode) {
	n.write("unit/config", n.work+"/other.yaml")
	n.perch("setup --url "+n.url, 6)
	n.perch("setup --start", 0, "perch run --config "+n.work+"/perch.yaml")
	n.wantUnit("inactive", "enabled")
}

func TestSetup_RunsAsInstallDocumentsIt(t *testing.T) {
	n := newSetupNode(t, buildSetupTools(t))
	n.installPod()
	const prelude = `perch() { command perch "$@" --config "$PWD/perch.yaml"; }; sudo() { "$@"; }` + "\n"
	blocks := manual.Blocks(t, "docs/install.md", "Try it without any change", "sh")[0] + manual.Blocks(t, "docs/install.md", "First start", "sh")[0] +
		manual.Blocks(t, "docs/install.md", "Check a node", "sh")[0]
	says(t, n.sh(prelude+strings.ReplaceAll(blocks, "https://git.example.com/fleet.git", n.url)), "would be started", "No Pod was restarted.", "0 failed")
}

func TestSetup_TrialChangesNothing(t *testing.T) {
	n := newSetupNode(t, buildSetupTools(t))
	blocks := manual.Blocks(t, "docs/install.md", "Try it without any change", "sh")
	run := func(block string) string {
		const prelude = `perch() { command perch "$@" --config "$PWD/perch.yaml" || echo "[exit code $?]"; }; sudo() { "$@"; }` + "\n"
		return n.sh(prelude + strings.NewReplacer("https://git.example.com/fleet.git", n.url, "/etc/perch/", n.work+"/").Replace(block))
	}
	before := n.snapshot()
	says(t, run(blocks[0]), "Pod kube-system/a starts", "[exit code 6]")
	n.wantUnchanged(before)

	run(blocks[1])
	n.answers("state/perch.sock")
	n.perch("sync --wait", 4, "evaluating perch")
	says(t, run(blocks[2]), "evaluating perch", "to start: 1", "would not apply this revision", "[exit code 4]")
	n.wantNoManifests()

	run(blocks[3])
	n.perch("sync --wait", 0)
	n.runs("1")
}
