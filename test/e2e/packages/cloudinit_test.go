//go:build package

package packages

import "strings"

// cloudInitSettings reads the user data from disk, and keeps cloud-init from configuring the guest's network, users and
// host name.
const cloudInitSettings = `datasource_list: [NoCloud]
network: {config: disabled}
cloud_init_modules: [write-files]
cloud_config_modules: [runcmd]
cloud_final_modules: [scripts-user]
`

func (p *provisioning) runCloudInit(r *rig) {
	const seed = "/var/lib/cloud/seed/nocloud/"
	userData := strings.NewReplacer(
		"REPLACE-WITH-A-READ-ONLY-TOKEN", *r.git.token.Load(),
		"https://git.example.com/fleet.git", r.git.url+" --ca-file /srv/ca.crt",
	).Replace(p.readExample(r, "examples/cloud-init/user-data.yaml"))
	// The example expects a node that has joined its cluster, so wait for what a join would wait for.
	userData = strings.Replace(userData, "\nruncmd:\n", "\nruncmd:\n- until curl -fs http://127.0.0.1:2381/readyz; do sleep 1; done\n", 1)
	r.write("/srv/ca.crt", r.git.ca, 0o644)
	r.write("/etc/cloud/cloud.cfg.d/99-test.cfg", cloudInitSettings, 0o644)
	r.write(seed+"meta-data", "instance-id: perch-1\n", 0o600)
	r.write(seed+"user-data", userData, 0o600)
	r.do("cloud-init", "schema", "--config-file", seed+"user-data")
	manifests := r.manifests()

	r.rebootIdle()
	if _, err := r.runScript("cloud-init status --wait || { cat /var/log/cloud-init-output.log; exit 1; }"); err != nil {
		r.Fatal(err)
	}
	r.wantAgent(newerVersion)
	r.untouched(manifests)
	r.purge()
}
