//go:build package

package packages

import (
	"strings"

	"github.com/perch-gitops/perch/internal/testing/manual"
)

// readDownloadCommands returns the documented commands that download and verify a file in another format than deb.
func (p *provisioning) readDownloadCommands(r *rig, extension string) string {
	r.Helper()
	commands, _, _ := strings.Cut(manual.Blocks(r.T, "docs/install.md", "Download a release", "sh")[0], "sudo apt")
	return p.useTestRelease(r, strings.Replace(commands, ".deb\n", extension+"\n", 1))
}

// installAndSetUp runs an installation script and perch setup, which must not restart the Pod.
func (r *rig) installAndSetUp(script string) {
	r.Helper()
	before := r.lives()
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644)
	r.write("/etc/perch/token", *r.git.token.Load(), 0o600)
	if _, err := r.runScript(script + "hash -r; perch " + r.setupCommand()); err != nil {
		r.Fatal(err)
	}
	r.wantAgent(newerVersion)
	r.undisturbed(before)
}

func (p *provisioning) installArchive(r *rig) {
	r.installAndSetUp(p.readDownloadCommands(r, ".tar.gz") + manual.Blocks(r.T, "docs/install.md", "Archive", "sh")[0])
	r.wantProperties("perch", map[string]string{"FragmentPath": "/usr/local/lib/systemd/system/perch.service"})

	r.do("systemctl", "disable", "--now", "perch")
	r.do("rm", "-r", "/usr/local/bin/perch", "/usr/local/lib/systemd", "/etc/perch", "/var/lib/perch")
	r.do("systemctl", "daemon-reload")
}

func (p *provisioning) installExtension(r *rig) {
	// The overlay on /usr hides the node's programs, which are bind mounts. They become an extension too, as on Flatcar.
	const moveProgramsToExtension = `
node=/var/lib/extensions/node/usr
mkdir -p $node/bin $node/lib/extension-release.d
cp /usr/bin/{kubelet,containerd,ctr,containerd-shim-runc-v2} $node/bin
echo ID=_any > $node/lib/extension-release.d/extension-release.node
`
	// A container has no loop devices. systemd-sysext treats a directory like an image, so the image is unpacked.
	const unpackImage = `
systemctl() {
  if [ -e /etc/extensions/perch.raw ]; then
    unsquashfs -q -n -d /etc/extensions/perch /etc/extensions/perch.raw
    rm /etc/extensions/perch.raw
  fi
  command systemctl "$@"
}
`
	r.installAndSetUp(moveProgramsToExtension + unpackImage + p.readDownloadCommands(r, ".raw") + manual.Blocks(r.T, "docs/install.md", "System extension", "sh")[0])
	manifests := r.manifests()
	r.rebootIdle()
	r.wantAgent(newerVersion)
	r.untouched(manifests)
}
