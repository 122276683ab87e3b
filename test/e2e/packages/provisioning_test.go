//go:build package

package packages

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const (
	repositoryRoot = "../../.."
	// publicReleases is the URL that the examples and the manual use. The tests replace it with their own server.
	publicReleases = "https://github.com/perch-gitops/perch/releases/download"
)

// TestProvisioning_InstallsARelease installs the files of a release in each documented way. The first scene starts a Pod,
// and no later scene may disturb it.
func TestProvisioning_InstallsARelease(t *testing.T) {
	t.Parallel()
	r := newRig(t, "ansible-core", "python3-apt", "cloud-init", "curl", "squashfs-tools")
	p := &provisioning{releases: serveReleases(r)}
	r.scene("Ansible installs and upgrades perch", p.runAnsible)
	r.scene("Ansible fails on a damaged download", p.rejectDamagedDownload)
	r.scene("Ansible does not start an agent that would restart a Pod", p.reportPendingChanges)
	r.scene("the archive installs into /usr/local", p.installArchive)
	r.scene("cloud-init installs perch at boot", p.runCloudInit)
	r.scene("the system extension survives a reboot", p.installExtension)
}

// provisioning holds the state that the scenes share.
type provisioning struct {
	// releases replaces publicReleases.
	releases string
}

// serveReleases serves the files of both versions in the guest's network, and returns the base URL.
func serveReleases(r *rig) string {
	r.Helper()
	dist := r.TempDir()
	for _, version := range []string{olderVersion, newerVersion} {
		testutil.Run(r, filepath.Join(repositoryRoot, "packaging/assemble.sh"), version, filepath.Join(workshop, version), filepath.Join(dist, version)).Want(0)
	}
	listener, err := r.g.Listen("127.0.0.1:0")
	if err != nil {
		r.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.FileServer(http.Dir(dist)), ReadHeaderTimeout: time.Minute}}
	server.Start()
	r.Cleanup(server.Close)
	return server.URL
}

// readExample returns a file of the repository, with the URL and the version of the newer test release.
func (p *provisioning) readExample(r *rig, name string) string {
	r.Helper()
	data, err := os.ReadFile(filepath.Join(repositoryRoot, name))
	if err != nil {
		r.Fatal(err)
	}
	return p.useTestRelease(r, string(data))
}

// useTestRelease replaces the URL and the version of the public release with those of the newer test release.
func (p *provisioning) useTestRelease(r *rig, text string) string {
	r.Helper()
	release, err := os.ReadFile(filepath.Join(repositoryRoot, "cmd/perch/VERSION"))
	if err != nil {
		r.Fatal(err)
	}
	return strings.NewReplacer(
		publicReleases, p.releases, strings.Trim(string(release), "v\n"), strings.TrimPrefix(newerVersion, "v"),
	).Replace(text)
}

// runScript runs a shell script in the guest, which already is root. It allows more time than rig.try.
func (r *rig) runScript(script string) (string, error) {
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Minute)
	defer cancel()
	const prelude = `sudo() { "$@"; }; cd "$(mktemp -d)"` + "\n"
	output, err := r.g.Run(ctx, "bash", "-euo", "pipefail", "-c", prelude+script)
	r.tl.Add("test    $ %s\n%s", script, output)
	return output, err
}

// purge removes the package with its configuration, its state and its backups. The Pod keeps running.
func (r *rig) purge() {
	r.Helper()
	r.do("apt-get", "purge", "-q", "-y", "perch")
	r.do("rm", "-rf", "/etc/perch", "/var/lib/perch")
}

// wantAgent checks that the agent runs the given version, starts at boot, and has confirmed the current commit.
func (r *rig) wantAgent(version string) {
	r.Helper()
	r.until(3*time.Minute, "the agent is running", func() bool { return r.property("perch", "ActiveState") == "active" })
	r.wantProperties("perch", map[string]string{"UnitFileState": "enabled"})
	agent := "/proc/" + r.property("perch", "MainPID") + "/exe"
	if got := r.do(agent, "version"); !strings.Contains(got, "perch "+version+" ") {
		r.Errorf("the agent is %s, want %s", got, version)
	}
	if result, err := r.try(agent, "sync", "--wait"); err != nil || !strings.Contains(r.do(agent, "status", "-o", "json"), r.commit) {
		r.Errorf("the agent does not run commit %s: %v\n%s", r.commit, err, result)
	}
}
