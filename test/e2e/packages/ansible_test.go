//go:build package

package packages

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// runPlaybook runs the example playbook on the guest itself, and returns its output.
func (p *provisioning) runPlaybook(r *rig, version, flags string) (string, error) {
	r.Helper()
	variables, err := json.Marshal(map[string]any{
		"perch_version":     version,
		"perch_release_url": p.releases + "/" + version,
		"perch_url":         r.git.url,
		"perch_files":       map[string]string{"token": *r.git.token.Load(), "ca.crt": r.git.ca},
		"perch_setup_args":  []string{"--token-file", "/etc/perch/token", "--ca-file", "/etc/perch/ca.crt"},
	})
	if err != nil {
		r.Fatal(err)
	}
	r.write("/srv/variables.json", string(variables), 0o600)
	output, err := r.runScript("ansible-playbook -i localhost, -c local -v --diff -e @/srv/variables.json " + flags + " /srv/ansible/playbook.yaml")
	if strings.Contains(output, *r.git.token.Load()) {
		r.Error("Ansible printed the token")
	}
	return output, err
}

// wantPlaybookChanges runs the playbook, and checks its summary.
func (p *provisioning) wantPlaybookChanges(r *rig, version, flags, wantSummary string) {
	r.Helper()
	output, err := p.runPlaybook(r, version, flags)
	if err != nil {
		r.Fatal(err)
	}
	if !strings.Contains(output, " "+wantSummary+" ") {
		r.Errorf("the summary of the playbook lacks %q", wantSummary)
	}
}

func (p *provisioning) runAnsible(r *rig) {
	if err := os.CopyFS(r.g.At("/srv/ansible"), os.DirFS(filepath.Join(repositoryRoot, "examples/ansible"))); err != nil {
		r.Fatal(err)
	}
	r.git.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: node, nodeNames: [perch-1]}]\n")
	r.git.Write("node/kustomization.yaml", "resources: [etcd.yaml]\n")
	r.git.Write("node/etcd.yaml", etcdPod)
	r.commit = r.git.CommitAll("Add etcd")
	r.write(r.g.ManifestDir+"/etcd.yaml", etcdPod, 0o600)
	r.until(3*time.Minute, "etcd has data", func() bool { return r.exists("/var/lib/etcd/member/snap/db") && r.lives()["etcd"].container != "" })
	before := r.lives()

	p.wantPlaybookChanges(r, olderVersion, "--check", "changed=1")
	if r.exists("/usr/bin/perch") {
		r.Error("check mode has installed perch")
	}
	p.wantPlaybookChanges(r, olderVersion, "", "changed=4")
	r.wantAgent(olderVersion)
	pid := r.property("perch", "MainPID")

	p.wantPlaybookChanges(r, olderVersion, "", "changed=0")
	p.wantPlaybookChanges(r, olderVersion, "--check", "changed=0")
	r.wantProperties("perch", map[string]string{"MainPID": pid})

	p.wantPlaybookChanges(r, newerVersion, "", "changed=2")
	r.wantAgent(newerVersion)

	p.mergeSettings(r)
	p.prepareForProduction(r)

	if output, err := p.runPlaybook(r, olderVersion, ""); err == nil || !strings.Contains(output, "A later version is already installed") {
		r.Errorf("got error %v, want a refused downgrade", err)
	}
	r.wantAgent(newerVersion)
	r.undisturbed(before)
}

// mergeSettings adds a setting to a node that is set up.
func (p *provisioning) mergeSettings(r *rig) {
	const (
		metrics    = `-e '{"perch_config": {"metrics": {"listen": "127.0.0.1:9435"}}}'`
		misspelled = `-e '{"perch_config": {"metrics": {"lisen": "127.0.0.1:9435"}}}'`
	)
	if output, err := p.runPlaybook(r, newerVersion, misspelled); err == nil || !strings.Contains(output, "metrics.lisen") {
		r.Errorf("got error %v, want an unknown field", err)
	}
	p.wantPlaybookChanges(r, newerVersion, "--check "+metrics, "changed=1")
	p.wantPlaybookChanges(r, newerVersion, metrics, "changed=2")
	if _, err := r.runScript("curl -fsS --noproxy '*' --retry 5 --retry-connrefused http://127.0.0.1:9435/healthz"); err != nil {
		r.Errorf("the agent does not serve metrics: %v", err)
	}
	p.wantPlaybookChanges(r, newerVersion, metrics, "changed=0")
}

// prepareForProduction does the steps of the production checklist that need a login.
func (p *provisioning) prepareForProduction(r *rig) {
	const (
		textfile = "/var/lib/node_exporter/textfile_collector/perch.prom"
		settings = `-e '{"perch_disable_automatic_reboots": true, "perch_config": {"metrics": {"textfile": "` + textfile + `"}}}'`
		signers  = `-e '{"perch_allowed_signers": "ada@example.com ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHsKLqeplhpW+uObz5dvMgjz1OxfM/XXUB+VHtZ6isGN"}'`
	)
	for _, flags := range []string{"--check " + settings + " " + signers, settings} {
		if _, err := p.runPlaybook(r, newerVersion, flags); err != nil {
			r.Fatal(err)
		}
	}
	r.until(time.Minute, "the agent has written its metrics", func() bool { return r.exists(textfile) })
	if value := r.do("apt-config", "dump", "Unattended-Upgrade::Automatic-Reboot"); !strings.Contains(value, `"false"`) {
		r.Errorf("apt has the setting %s", value)
	}
	p.wantPlaybookChanges(r, newerVersion, settings, "changed=0")

	// No commit is signed, so the node must not begin to require signatures.
	if _, err := p.runPlaybook(r, newerVersion, signers); err == nil || strings.Contains(r.read("/etc/perch/perch.yaml"), "allowedSigners") {
		r.Errorf("got error %v, want a failure that leaves the configuration alone", err)
	}
}

func (p *provisioning) rejectDamagedDownload(r *rig) {
	r.purge()
	output, err := p.runPlaybook(r, newerVersion, "-e perch_checksum=sha256:"+strings.Repeat("0", 64))
	if err == nil || !strings.Contains(output, "did not match") || r.exists("/usr/bin/perch") {
		r.Errorf("got error %v, want a checksum mismatch and no installation", err)
	}
}

func (p *provisioning) reportPendingChanges(r *rig) {
	before := r.lives()
	r.git.Edit("node/etcd.yaml", "--snapshot-count=10000", "--snapshot-count=5000")
	r.git.CommitAll("Take snapshots more often")
	// The settings are merged into the file of a new package too.
	const settings = `-e '{"perch_config": {"source": {"schedule": "@every 1m"}}}'`
	if output, err := p.runPlaybook(r, newerVersion, settings); err == nil || !strings.Contains(output, "ChangesPending") {
		r.Errorf("got error %v, want the outcome ChangesPending", err)
	}
	r.wantProperties("perch", map[string]string{"ActiveState": "inactive", "UnitFileState": "disabled"})
	r.undisturbed(before)

	r.git.Write("node/etcd.yaml", etcdPod)
	r.commit = r.git.CommitAll("Restore the snapshot interval")
	r.purge()
}
