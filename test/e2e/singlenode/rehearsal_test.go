//go:build e2e

package singlenode

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// The rehearsal tests print how long each verdict takes, so they do not run in parallel with other tests.

func TestRehearsal_NewestKubelet(t *testing.T) { testRehearsal(t, node.Options{Name: "rehearse"}) }

func TestRehearsal_OldestKubelet(t *testing.T) {
	testRehearsal(t, node.Options{Name: "oldest", OldestStack: true})
}

func testRehearsal(t *testing.T, options node.Options) {
	r, s := newStage(t, options)
	r.sub("Adoption", s.adoptWithLoadBalancer)
	r.sub("Mistakes", s.testMistakes)
	r.sub("GoodChanges", s.testGoodChanges)
	r.sub("AgentKilled", s.testAgentKilled)
	r.sub("Apply", s.testApply)
	r.sub("FullNode", s.testFullNode)
}

func (s *stage) adoptWithLoadBalancer(r *rig) {
	r.addHaproxy()
	s.goodCommit = r.pushed("Adopt the node and add a load balancer")
	r.startAgent()
	if !r.confirmed(s.goodCommit) {
		r.Fatalf("status = %+v, want a confirmed commit", r.status())
	}
}

var rehearsalKey = base64.StdEncoding.EncodeToString([]byte(encryptionKeys["first"]))

func encryptionConfig(provider string) string {
	return "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources:\n- resources: [secrets]\n  providers:\n  - " + provider + "\n  - identity: {}\n"
}

var secretboxConfig = encryptionConfig("secretbox: {keys: [{name: first, secret: " + rehearsalKey + "}]}")

func addsFlags(pod string, flags ...string) func(*rig) {
	return func(r *rig) { r.appendFlags(pod, flags...) }
}

var mistakes = []struct {
	name string
	edit func(*rig)
	// message is part of the program's error. If isPrivate is true, only perch status may show it.
	message   string
	isPrivate bool
}{
	{"unknown flag", addsFlags("kube-apiserver", "--no-such-flag=1"), "unknown flag: --no-such-flag", false},
	{"removed feature gate", addsFlags("kube-apiserver", "--feature-gates=TTLAfterFinished=true"), "unrecognized feature gate: TTLAfterFinished", false},
	{"removed admission plugin", addsFlags("kube-apiserver", "--enable-admission-plugins=PodSecurityPolicy"), `plugin "PodSecurityPolicy" is unknown`, true},
	{"missing file", addsFlags("kube-apiserver", "--audit-policy-file=/etc/kubernetes/audit/policy.yaml"), "no such file or directory", true},
	{"malformed audit policy", func(r *rig) {
		r.useExample("configmaps/audit", "components/audit")
		r.put("components/audit/policy.yaml", "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Everything}]\n")
	}, `Unsupported value: "Everything"`, true},
	{"malformed encryption configuration", func(r *rig) {
		r.encryptFile(strings.Replace(secretboxConfig, "kind: EncryptionConfiguration\n", "", 1))
	}, rehearsalKey, true},
	{"etcd flag", addsFlags("etcd", "--snapshot-cuont=1"), "flag provided but not defined: -snapshot-cuont", false},
	{"scheduler flag", addsFlags("kube-scheduler", "--leader-elcet"), "unknown flag: --leader-elcet", false},
	{"haproxy.cfg", func(r *rig) { r.edit("haproxy/haproxy.cfg", "timeout client", "timeuot client") }, "unknown keyword 'timeuot'", true},
}

// testMistakes checks that each mistake is refused with the program's own error, and without any disruption.
func (s *stage) testMistakes(r *rig) {
	r.startAgent()
	checkUndisturbed := s.watchControlPlane(r)
	for _, mistake := range mistakes {
		s.reset(r)
		mistake.edit(r)
		commit := r.pushed(mistake.name)
		began := time.Now()
		code, out := r.perch("sync", "--wait")
		r.tl.Add("RESULT %s: refused after %.1f s", mistake.name, time.Since(began).Seconds())
		if code != 4 || !r.rejected(commit) {
			r.Fatalf("%s: perch sync --wait exited with %d, want 4 and a blocked commit:\n%s", mistake.name, code, out)
		}
		r.until(time.Minute, "the notification", func() bool { return strings.Contains(s.sentNotifications(), commit) })
		_, status := r.perch("status")
		r.tl.Add("test   %s", out)
		if !strings.Contains(status, mistake.message) {
			r.Errorf("%s: perch status lacks %q:\n%s", mistake.name, mistake.message, status)
		}
		isSent := strings.Contains(s.sentNotifications(), strings.ReplaceAll(mistake.message, `"`, `\"`))
		if isPrinted := strings.Contains(out, mistake.message); isSent == mistake.isPrivate || isPrinted == mistake.isPrivate {
			r.Errorf("%s: message in notification: %t, in result of sync: %t; want %t", mistake.name, isSent, isPrinted, !mistake.isPrivate)
		}
	}
	checkUndisturbed()
	if strings.Contains(s.sentNotifications(), `"RolledBack"`) {
		r.Errorf("notifications report a rollback: %s", s.sentNotifications())
	}
	for _, path := range []string{"/api/v1/pods", "/api/v1/events"} {
		var list json.RawMessage
		if err := r.n.APIGet(r.Context(), path, &list); err != nil {
			r.Fatal(err)
		}
		if strings.Contains(string(list), "perch-rehearsal") || strings.Contains(string(list), rehearsalKey) {
			r.Errorf("%s shows a rehearsal: %s", path, list)
		}
	}
}

var goodChanges = []struct {
	name string
	edit func(*rig)
}{
	{"kubeadm's defaults, all four Pods", func(r *rig) {
		r.appendFlags("etcd", "--log-level=warn")
		for _, pod := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			r.appendFlags(pod, "--v=1")
		}
	}},
	{"Typhoon's settings", useTyphoonSettings},
	{"no advertised address", func(r *rig) {
		r.editPod("kube-apiserver", func(_ *corev1.Pod, c *corev1.Container) { c.Command = withoutFlag(c.Command, "--advertise-address") })
	}},
	{"encryption at rest", func(r *rig) { r.encryptFile(secretboxConfig) }},
	{"unreachable OIDC issuer", func(r *rig) {
		r.appendFlags("kube-apiserver", fmt.Sprintf("--oidc-issuer-url=https://127.0.0.1:%d", r.freePort()), "--oidc-client-id=kubernetes")
	}},
	{"KMS plugin in the same commit", addKMSPlugin},
	{"audit log on the host", func(r *rig) {
		r.useExample("configmaps/audit", "components/audit")
		r.edit("components/audit/kube-apiserver.yaml", "--audit-log-path=-", "--audit-log-path=/var/log/audit/audit.log")
		r.mountHostDirectory("kube-apiserver", filepath.Join(r.n.Dir, "audit"), "/var/log/audit")
	}},
}

// testGoodChanges checks that perch plan --rehearse accepts valid changes on a held node, and still refuses a bad one.
func (s *stage) testGoodChanges(r *rig) {
	r.startAgent()
	if code, out := r.perch("hold"); code != 0 {
		r.Fatalf("perch hold exited with %d:\n%s", code, out)
	}
	checkUndisturbed := s.watchControlPlane(r)
	for _, change := range goodChanges {
		s.reset(r)
		change.edit(r)
		r.pushed(change.name)
		began := time.Now()
		_, pods := r.planWithRehearsal()
		r.tl.Add("RESULT %s: accepted after %.1f s", change.name, time.Since(began).Seconds())
		hasStarted := slices.ContainsFunc(pods, func(p rehearsedPod) bool { return strings.Contains(p.Message, "became ready") })
		if !hasStarted || slices.ContainsFunc(pods, func(p rehearsedPod) bool { return !s.hasPassed(p) }) {
			r.Errorf("%s: results = %+v, want only passed Pods, including a started API server", change.name, pods)
		}
	}
	if written, _ := os.ReadDir(filepath.Join(r.n.Dir, "audit")); len(written) > 0 {
		r.Errorf("the rehearsal wrote %v to the host", written)
	}

	s.reset(r)
	r.appendFlags("kube-controller-manager", "--no-such-flag")
	commit := r.pushed("a mistake on a held node")
	code, out := r.perch("plan", "--rehearse")
	r.tl.Add("test   %s", out)
	if code != 4 || !strings.Contains(out, "Rehearsal of Pod kube-system/kube-controller-manager: failed: ") {
		r.Errorf("perch plan --rehearse exited with %d, want 4 and a failure:\n%s", code, out)
	}
	if _, out := r.perch("sync", "--wait"); r.rejected(commit) {
		r.Errorf("the held node has rehearsed the commit:\n%s", out)
	}
	checkUndisturbed()
	s.reset(r)
	s.goodCommit = r.pushed("Revert all")
	if code, out := r.perch("release"); code != 0 {
		r.Fatalf("perch release exited with %d:\n%s", code, out)
	}
}

// testAgentKilled checks that a temporary Pod ends without the agent, and that the next start removes its files.
func (s *stage) testAgentKilled(r *rig) {
	r.startAgent()
	checkUndisturbed := s.watchControlPlane(r)
	s.reset(r)
	r.encryptFile(secretboxConfig)
	r.pushed("Encrypt Secrets")
	r.perch("sync")
	isHidden := func(file string) bool { return strings.HasPrefix(filepath.Base(file), ".") }
	r.untilEvery(20*time.Millisecond, time.Minute, "the rehearsal has begun", func() bool {
		files := r.rehearsalFiles(s)
		return len(files) == 2 && !slices.ContainsFunc(files, isHidden) // The manifest is hidden until it is complete.
	})
	r.kill()
	r.until(time.Minute, "the temporary API server runs", func() bool {
		return slices.ContainsFunc(r.temporaryContainers(), func(name string) bool { return strings.HasPrefix(name, "kube-apiserver ") })
	})

	adopted := filepath.Join(r.TempDir(), "adopted")
	out, err := exec.CommandContext(r.Context(), binary, "init", adopted, "--node", r.n.Name, "--manifests", r.n.ManifestDir, "--leave-out", "haproxy.yaml").CombinedOutput()
	if err != nil || strings.Contains(string(out), "rehearsal") {
		r.Errorf("perch init: %v, want it to ignore the temporary Pod:\n%s", err, out)
	}
	if _, status := r.perch("status"); strings.Contains(status, "perch-rehearsal") {
		r.Errorf("perch status shows the temporary Pod:\n%s", status)
	}
	r.until(3*time.Minute, "the temporary Pod has ended", func() bool { return len(r.temporaryContainers()) == 0 })
	s.reset(r)
	s.goodCommit = r.pushed("Revert all")
	r.startAgent()
	checkUndisturbed()
}

// testApply checks that a change follows its successful rehearsal.
func (s *stage) testApply(r *rig) {
	r.startAgent()
	before := r.manifests()["kube-scheduler.yaml"]
	r.appendFlags("kube-scheduler", "--v=1")
	s.confirm(r, "Raise the scheduler's log level")
	_, out := r.perch("status", "-o", "json")
	var status struct {
		Confirmed struct{ Digest string }
		Rehearsal struct {
			Digest       string
			Inconclusive []any
		}
	}
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		r.Fatal(err)
	}
	if status.Rehearsal.Digest != status.Confirmed.Digest || len(status.Rehearsal.Inconclusive) > 0 || r.manifests()["kube-scheduler.yaml"] == before {
		r.Errorf("status = %s, want a rehearsed and applied revision", out)
	}
}

// testFullNode checks that a commit waits on a node that is at its limit, where a temporary Pod would evict another
// Pod, and that it is applied once the operator has followed the advice.
func (s *stage) testFullNode(r *rig) {
	config, err := os.ReadFile(r.n.KubeletConfig)
	if err != nil {
		r.Fatal(err)
	}
	r.restartsWith(string(config) + "maxPods: 5\n")
	r.allReady()
	r.startAgent()
	checkUndisturbed := s.watchControlPlane(r)
	r.appendFlags("kube-scheduler", "--v=2")
	commit := r.pushed("Raise the scheduler's log level again")
	if code, out := r.perch("sync", "--wait"); code != 4 || !strings.Contains(out, "run `perch retry`") {
		r.Fatalf("perch sync --wait exited with %d, want 4 and the advice to retry:\n%s", code, out)
	}
	if _, status := r.perch("status"); !strings.Contains(status, "the node is full") || r.rejected(commit) {
		r.Errorf("perch status does not report a wait on a full node:\n%s", status)
	}
	r.until(time.Minute, "the warning is sent", func() bool { return strings.Contains(s.sentNotifications(), "the node is full") })
	checkUndisturbed()

	r.restartsWith(string(config))
	r.allReady()
	r.until(time.Minute, "a retry succeeds after the agent has noticed the new limit", func() bool {
		code, _ := r.perch("retry", "--wait")
		return code == 0
	})
	if !r.confirmed(commit) || !strings.Contains(r.manifests()["kube-scheduler.yaml"], "--v=2") {
		r.Errorf("status = %+v, want the commit applied and confirmed", r.status())
	}
}

// useTyphoonSettings runs the API server as Typhoon does: unprivileged, with the Pod's address, and without anonymous
// access (terraform-render-bootstrap, resources/static-manifests/kube-apiserver.yaml).
func useTyphoonSettings(r *rig) {
	const nobody = 65534
	pki := filepath.Join(r.n.Dir, "typhoon-pki")
	script := `cp -r "$0" "$1" && chown -R "$2:$2" "$1"`
	testutil.Run(r, "sh", "-c", script, r.n.PKI, pki, fmt.Sprint(nobody)).Want(0)
	r.editPod("kube-apiserver", func(pod *corev1.Pod, c *corev1.Container) {
		pod.Labels = map[string]string{"k8s-app": "kube-apiserver", "tier": "control-plane"}
		pod.Spec.SecurityContext.RunAsNonRoot = new(true)
		pod.Spec.SecurityContext.RunAsUser = new(int64(nobody))
		for _, volume := range pod.Spec.Volumes {
			if volume.HostPath.Path == r.n.PKI {
				volume.HostPath.Path = pki
			}
		}
		c.Env = []corev1.EnvVar{{Name: "POD_IP", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "status.podIP"}}}}
		c.Command = append(withoutFlag(c.Command, "--advertise-address"), "--advertise-address=$(POD_IP)", "--anonymous-auth=false")
		useTCPProbes(pod, c)
	})
}

// addKMSPlugin configures a KMS provider and adds a Pod that shares its socket directory. A rehearsal does not run that
// Pod, so its program does not matter.
func addKMSPlugin(r *rig) {
	sockets := filepath.Join(r.n.Dir, "kms")
	r.encryptFile(encryptionConfig("kms: {apiVersion: v2, name: plugin, endpoint: 'unix:///var/run/kms/socket'}"))
	r.put("base/kms-plugin.yaml", appPod("kms-plugin", 5, r.freePort()))
	r.edit("base/kustomization.yaml", "resources:\n", "resources:\n- kms-plugin.yaml\n")
	r.mountHostDirectory("kms-plugin", sockets, "/var/run/kms")
	r.mountHostDirectory("kube-apiserver", sockets, "/var/run/kms")
}

func (r *rig) mountHostDirectory(name, hostPath, mountPath string) {
	r.editPod(name, func(pod *corev1.Pod, c *corev1.Container) {
		source := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: hostPath, Type: new(corev1.HostPathDirectoryOrCreate)}}
		volume := "host-" + filepath.Base(mountPath)
		pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: volume, VolumeSource: source})
		c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: volume, MountPath: mountPath})
	})
}

func withoutFlag(command []string, flag string) []string {
	return slices.DeleteFunc(command, func(word string) bool { return strings.HasPrefix(word, flag+"=") })
}
