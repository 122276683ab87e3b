//go:build e2efleet

package hosts

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	examplesDir = "../../../examples/"
	// breakProxy leaves haproxy ready, but without a server that answers.
	breakProxy = "s/:6443 check/:6444 check/"
)

// TestWorkers_ComeAndGo follows docs/workers.md in a repository without groups.
func TestWorkers_ComeAndGo(t *testing.T) {
	r := newStackedRig(t, 1)
	r.addProxyOverlay()
	r.step("a new worker joins and gets the next commit", func() {
		defer r.startEnrollmentTimer()()
		r.provisionWorker()
		r.provisionWorker()
		r.pushProxyEdit("s/retries 3/retries 4/")
		r.awaitWorkers()
	})
	r.step("a bad proxy is rolled back on one worker", func() {
		before := r.listProcesses(r.Workers...)
		r.pushProxyEdit(breakProxy)
		r.inClone("perch fleet wait --timeout 5m", 3, "was rolled back on node auto-")
		r.pushFlag("kube-scheduler", "--v=1")
		r.awaitCommit(r.ControlPlanes[0])
		r.inClone("perch fleet status", 0, "Needs attention")
		if after := r.listProcesses(r.Workers...); (before[0] == after[0]) == (before[1] == after[1]) {
			r.t.Errorf("the proxies %q have become %q, want exactly one restart", before, after)
		}
	})
	r.step("a worker that has never reached the cluster gets the revert", r.revertOnCutOffWorker)
	r.step("a commit for the API server arrives while a worker is off", func() {
		off := r.Workers[0]
		r.check(off.PowerOff(r.t.Context()))
		r.awaitOutput(r.ControlPlanes[0], "perch fleet status", "node "+off.Name+" is not ready")
		r.pushFlag("kube-apiserver", "--profiling=false")
		r.awaitCommit(r.ControlPlanes[0])
	})
}

// revertOnCutOffWorker joins a worker through the load balancer and then points it to its proxy, as Kubespray does.
func (r *rig) revertOnCutOffWorker() {
	worker, join, err := r.AddWorker(r.t.Context())
	r.check(err)
	r.on(worker, fmt.Sprintf(`echo %[1]s %[2]s >> /etc/hosts; %[3]s
sed -i 's/^%[1]s /127.0.0.1 /' /etc/hosts; systemctl restart kubelet
until curl -fs http://127.0.0.1:10248/healthz; do sleep 1; done`, r.Switch.IP, cluster.EndpointName, join))
	r.on(worker, cluster.WriteCommand("/etc/perch/perch.yaml", quickSettings)+"perch setup --start --label role=worker --url "+r.url+" || true")
	r.awaitCommit(worker)
	r.awaitOutput(worker, "perch status", "has not reached its cluster")
	r.on(worker, "perch status -o json", `"health": "Unknown"`)

	r.inClone("git revert --no-edit HEAD~", 0)
	r.awaitCommit(worker)
	r.awaitOutput(worker, "perch status -o json | grep health", `"health": "Healthy"`)

	r.pushProxyEdit("s/retries 4/retries 5/")
	r.awaitOutput(r.ControlPlanes[0], "perch fleet status", "node "+worker.Name+" is not enrolled, and misses a commit")
	r.inClone("perch fleet wait --timeout 10s -o json", 4, "run `perch fleet enroll "+worker.Name+"`")
	r.inClone("perch fleet enroll "+worker.Name, 0)
	r.awaitWorkers()
}

func (r *rig) readExample(path string) string {
	r.t.Helper()
	content, err := os.ReadFile(filepath.Clean(examplesDir + path))
	r.check(err)
	return string(content)
}

func (r *rig) addProxyOverlay() {
	r.t.Helper()
	r.check(os.CopyFS(filepath.Join(r.git.Dir, "proxy"), os.DirFS(examplesDir+"workers/proxy")))
	r.inClone(`sed -i 's/192.0.2./`+strings.TrimSuffix(r.Switch.Address(1), "1")+`/' proxy/haproxy.cfg
sed -i 's/^overlays:$/&\n- {path: proxy, nodeSelector: {matchLabels: {role: worker}}}/' perch.yaml
git add -A; git commit -qm 'Add a proxy for the workers'`, 0)
}

func (r *rig) pushProxyEdit(script string) {
	r.t.Helper()
	r.inClone("sed -i '"+script+"' proxy/haproxy.cfg; git commit -qam 'Change the proxy'", 0)
}

// startEnrollmentTimer repeats the command of the example's service, because the hosts run no timers.
func (r *rig) startEnrollmentTimer() (stop func()) {
	command := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(r.readExample("workers/perch-enroll.service"))[1]
	t := r.t
	return wait.Go(t.Context(), func(ctx context.Context) {
		for wait.Sleep(ctx, 10*time.Second) {
			if _, err := r.ControlPlanes[0].Shell(t.Context(), command); err != nil {
				t.Error(err)
			}
		}
	})
}

// provisionWorker writes the files of the cloud-init example, and runs its command for a worker. The package is already installed.
func (r *rig) provisionWorker() {
	r.t.Helper()
	worker, join, err := r.AddWorker(r.t.Context())
	r.check(err)
	example := strings.NewReplacer(
		"/usr/local/sbin/install-perch \"$@\"", "shift; perch setup \"$@\"",
		"/usr/local/sbin/", "/usr/local/bin/", // The hosts share the former with the machine.
		"https://git.example.com/fleet.git --token-file /etc/perch/token", r.url,
		"--token REPLACE-WITH-A-BOOTSTRAP-TOKEN --discovery-token-ca-cert-hash REPLACE-WITH-THE-HASH", strings.Join(strings.Fields(join)[3:], " "),
		"\n# - ", "\n- ",
	).Replace(r.readExample("cloud-init/user-data.yaml"))
	var userData struct {
		Files    []struct{ Path, Content string } `json:"write_files"`
		Commands []string                         `json:"runcmd"`
	}
	r.check(yaml.Unmarshal([]byte(example), &userData))
	commands := cluster.WriteCommand("/etc/perch/perch.yaml", quickSettings)
	for _, file := range userData.Files {
		commands += cluster.WriteCommand(file.Path, strings.Replace(file.Content, "cgroupDriver: systemd\n", node.SharedKubeletSettings(), 1)+"\n")
	}
	_, err = r.try(worker, commands)
	r.check(err)
	output := r.on(worker, "sh "+userData.Commands[1])
	r.Say("%s", output)
	if strings.Contains(output, "FAIL") {
		r.t.Error("a check has failed")
	}
}

// awaitCommit waits until a machine has confirmed the newest commit.
func (r *rig) awaitCommit(h *node.Host) {
	r.t.Helper()
	r.awaitOutput(h, `perch status -o json | grep -A 2 '"confirmed": {'`, strings.TrimSpace(r.inClone("git rev-parse HEAD", 0)))
}

func (r *rig) awaitWorkers() {
	r.t.Helper()
	for _, worker := range r.Workers {
		r.awaitCommit(worker)
	}
	r.awaitOutput(r.ControlPlanes[0], "perch fleet status", fmt.Sprintf("%[1]d of %[1]d nodes updated", len(r.Hosts())))
	if status := r.inClone("perch fleet status", 0); strings.Contains(status, "enroll") {
		r.t.Error("a worker is still shown as not enrolled")
	}
}
