//go:build package

package packages

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestSetup_ManagesTheSystemdUnit runs perch setup and perch check against the packaged unit. Each scene continues the
// previous one.
func TestSetup_ManagesTheSystemdUnit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.scene("the package suggests perch setup", suggestsSetup)
	r.scene("a reboot does not start an agent that setup did not start", staysStopped)
	r.scene("an agent that is started by hand or by a reboot does not bootstrap etcd", refusesBootstrap)
	r.scene("the explicit flag bootstraps etcd", bootstraps)
	r.scene("a running node is adopted without a restart", adopts)
	r.scene("setup enables the renewal where kubeadm and the CA key are present", enablesRenewal)
}

// perch runs a perch command in the guest, and checks its exit code and its output.
func (r *rig) perch(arguments string, wantCode int, want ...string) {
	r.Helper()
	output := r.do("sh", "-c", "cd /; perch "+arguments+` 2>&1; echo "exit code $?."`)
	r.tl.Add("test    $ perch %s\n%s", arguments, output)
	for _, text := range append(want, fmt.Sprintf("exit code %d.", wantCode)) {
		if !strings.Contains(output, text) {
			r.Errorf("the output of perch %s lacks %q", arguments, text)
		}
	}
}

func (r *rig) setupCommand() string {
	return "setup --url " + r.git.url + " --ca-file /etc/perch/ca.crt --token-file /etc/perch/token"
}

func (r *rig) rebootIdle() {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), 3*time.Minute)
	defer cancel()
	if err := r.g.Reboot(ctx, func() {}); err != nil {
		r.Fatal(err)
	}
	if err := r.g.AwaitKubelet(ctx); err != nil {
		r.Fatal(err)
	}
	r.followAgent()
}

func suggestsSetup(r *rig) {
	if err := copyFile(r.built.newerDeb, r.g.At("/srv/perch.deb")); err != nil {
		r.Fatal(err)
	}
	if output := r.do("apt-get", "install", "-q", "-y", "--no-install-recommends", "/srv/perch.deb"); !strings.Contains(output, "perch setup --url URL") {
		r.Errorf("the installation printed no hint:\n%s", output)
	}
	r.perch("check", 2, "perch setup --url URL")

	r.git.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: node, nodeNames: [perch-1]}]\n")
	r.git.Write("node/kustomization.yaml", "resources: [etcd.yaml]\n")
	r.git.Write("node/etcd.yaml", etcdPod)
	r.commit = r.git.CommitAll("Add etcd")
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644)
	r.write("/root/token", *r.git.token.Load(), 0o600)
	r.perch(r.setupCommand()+" --token-file /root/token", 2, "install -m 600 /root/token /etc/perch/token")
	r.do("install", "-m", "600", "/root/token", "/etc/perch/token")
	if output, err := r.try("setpriv", "--reuid=65534", "perch", "setup", "--url", r.git.url); err == nil || !strings.Contains(output+err.Error(), "must run as root") {
		r.Errorf("got output %q and error %v without root", output, err)
	}
}

func staysStopped(r *rig) {
	r.wantProperties("perch", map[string]string{"UnitFileState": "enabled"})
	r.perch(r.setupCommand()+" --bootstrap-etcd", 6, "Pod kube-system/etcd starts")
	r.rebootIdle()
	r.wantProperties("perch", map[string]string{"ActiveState": "inactive", "UnitFileState": "disabled"})
}

func refusesBootstrap(r *rig) {
	r.perch(r.setupCommand()+" --start", 4, "--bootstrap-etcd")
	r.wantProperties("perch", map[string]string{"ActiveState": "inactive"})
	r.do("systemctl", "enable", "--now", "perch")
	r.perch("sync --wait", 4, "etcd.allowBootstrap is false")
	r.rebootIdle()
	r.until(time.Minute, "the agent is running", func() bool { return r.property("perch", "ActiveState") == "active" })
	r.perch("sync --wait", 4, "etcd.allowBootstrap is false")
	if len(r.manifests()) != 0 || r.exists("/var/lib/etcd/member") {
		r.Error("etcd was started")
	}
}

func bootstraps(r *rig) {
	r.perch(r.setupCommand()+" --bootstrap-etcd --start", 0, "restart perch.service")
	r.until(3*time.Minute, "etcd is confirmed", func() bool { return r.confirmed(r.commit) })
	r.wantPods("etcd")
	r.perch("check", 0, "WARN  etcd-bootstrap", "1 member healthy", "PASS  agent")
}

// awaitDrill waits until the agent has drilled its first backup.
func (r *rig) awaitDrill() {
	r.Helper()
	r.until(4*time.Minute, "a drill has passed", func() bool {
		return strings.Contains(r.do("perch", "status"), "drill passed")
	})
}

func adopts(r *rig) {
	before, manifests := r.lives(), r.manifests()
	r.do("apt-get", "purge", "-q", "-y", "perch")
	r.do("apt-get", "install", "-q", "-y", "--no-install-recommends", "/srv/perch.deb")
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644)
	r.do("install", "-m", "600", "/root/token", "/etc/perch/token")

	r.perch(r.setupCommand(), 0, "The agent is running. No Pod was restarted.")
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "UnitFileState": "enabled"})
	pid := r.property("perch", "MainPID")
	r.perch(r.setupCommand(), 0, "No changes.")
	r.awaitDrill()
	r.wantProperties("perch", map[string]string{"MainPID": pid})
	r.perch("check", 0, ", 0 failed", " 0 warnings")
	r.undisturbed(before)
	r.untouched(manifests)

	r.tl.Add("test    the sandboxed agent has to recognize etcd's data in order to restore its manifest")
	r.do("rm", "/etc/kubernetes/manifests/etcd.yaml")
	r.until(2*time.Minute, "the manifest is restored", func() bool { return r.exists("/etc/kubernetes/manifests/etcd.yaml") })
	r.until(3*time.Minute, "the repair has finished", func() bool { return strings.Contains(r.do("perch", "history"), "Repaired") })
}
