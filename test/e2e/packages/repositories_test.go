//go:build package

package packages

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/released"
)

// packageManager holds the commands and messages in which apt and dnf differ. Its name is a heading of docs/install.md.
type packageManager struct {
	name, format           string
	upgrade, hold, release string
	// reindex rebuilds the index in the current directory without a key.
	reindex string
	// The other fields are parts of the messages with which it refuses a repository.
	badPackage, badIndex, unknownKey string
}

var packageManagers = []packageManager{
	{
		name: "apt", format: "deb",
		upgrade: "apt update; apt upgrade", hold: "apt-mark hold perch", release: "apt-mark unhold perch",
		reindex: `index=$(echo dists/stable/main/*/Packages); old=$(sha256sum <"$index" | cut -c-64)
			apt-ftparchive packages pool >"$index"; sed -i "s/$old/$(sha256sum <"$index" | cut -c-64)/" dists/stable/InRelease`,
		badPackage: "Hash Sum mismatch", badIndex: "is not signed", unknownKey: "NO_PUBKEY",
	},
	{
		name: "dnf", format: "rpm",
		upgrade: "dnf upgrade --refresh",
		hold:    "echo includepkgs=perch-" + released.Version[1:] + " >>/etc/yum.repos.d/perch.repo",
		release: "sed -i /includepkgs/d /etc/yum.repos.d/perch.repo",
		reindex: "mv repodata/repomd.xml.asc .; createrepo_c --quiet .; mv repomd.xml.asc repodata",

		badPackage: "checksum doesn't match", badIndex: "Bad GPG signature", unknownKey: "GPG signature verification error",
	},
}

// TestRepositories_ServeSignedReleases publishes the last release and this tree on loopback, and installs them with the
// commands of the manual.
func TestRepositories_ServeSignedReleases(t *testing.T) {
	p := newPublisher(t)
	for _, manager := range packageManagers {
		t.Run(manager.name, func(t *testing.T) {
			t.Run("installs and upgrades", func(t *testing.T) { p.installAndUpgrade(t, manager) })
			t.Run("refuses a tampered package", func(t *testing.T) { p.refuseTampering(t, manager) })
			t.Run("needs the new key after a replacement", func(t *testing.T) { p.replaceKey(t, manager) })
			t.Run("accepts an extended key", func(t *testing.T) { p.extendKey(t, manager) })
			t.Run("is configured by the Ansible role", func(t *testing.T) { p.runRole(t, manager) })
		})
	}
	t.Run("dnf checks the signature of the rpm itself", p.refuseUnsignedRPM)
	t.Run("pre-releases are omitted", p.omitPreReleases)
	t.Run("unverified releases are not signed", p.refuseBadReleases)
}

// publisher signs releases, and serves the result.
type publisher struct {
	// dir holds the keyring, the releases in "last" and "next", and the served files in "site".
	dir         string
	url         string
	key         string
	nextVersion string
}

func newPublisher(t *testing.T) *publisher {
	t.Helper()
	p := &publisher{dir: t.TempDir()}
	p.run(t, "mkdir -m 700 gnupg")
	t.Cleanup(func() { _ = exec.Command("gpgconf", "--homedir", filepath.Join(p.dir, "gnupg"), "--kill", "all").Run() }) //nolint:noctx,gosec // The test's context has ended.
	p.key = p.generateKey(t, "")
	p.nextVersion = p.run(t, `cat "$SOURCE/cmd/perch/VERSION"`)
	p.run(t, "VERSION="+p.nextVersion+" ARCHES="+runtime.GOARCH+` "$SOURCE/packaging/build.sh" built
		export SOURCE_DATE_EPOCH=0
		"$SOURCE/packaging/assemble.sh" `+p.nextVersion+` built next
		"$SOURCE/packaging/assemble.sh" `+released.Version+" "+released.BuildPackages(t, released.Version)+" last")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The files change more than once per second, which this header cannot express.
		r.Header.Del("If-Modified-Since")
		http.FileServer(http.Dir(filepath.Join(p.dir, "site"))).ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *publisher) installAndUpgrade(t *testing.T, manager packageManager) {
	o := newOverlay(t)
	p.publish(t, p.key, "last")
	o.run(p.readInstallCommands(t, manager))
	o.wantVersion(released.Version)

	p.publish(t, p.key, "last next")
	o.run(manager.hold + "; " + manager.upgrade)
	o.wantVersion(released.Version)
	o.run("echo '# edited' >>/etc/perch/perch.yaml; " + manager.release + "; " + manager.upgrade)
	o.wantVersion(p.nextVersion)
	o.run("grep -x '# edited' /etc/perch/perch.yaml")
	p.run(t, "for release in last next; do (cd $release; sha256sum --check SHA256SUMS); done")
}

func (p *publisher) refuseTampering(t *testing.T, manager packageManager) {
	install := p.readInstallCommands(t, manager)
	p.publish(t, p.key, "next")
	p.run(t, "printf tampered | dd of=$(echo site/"+manager.format+"/pool/*) bs=1 seek=1000000 conv=notrunc")
	newOverlay(t).wantRefusal(install, manager.badPackage)

	p.run(t, "cd site/"+manager.format+"; "+manager.reindex)
	newOverlay(t).wantRefusal(install, manager.badIndex)
}

func (p *publisher) refuseUnsignedRPM(t *testing.T) {
	p.publish(t, p.key, "next")
	p.run(t, "cp next/*.rpm site/rpm/pool; createrepo_c --quiet site/rpm; gpg --yes -u "+p.key+" -ab site/rpm/repodata/repomd.xml")
	newOverlay(t).wantRefusal(p.readInstallCommands(t, packageManagers[1]), "is not signed")
}

func (p *publisher) replaceKey(t *testing.T, manager packageManager) {
	o := newOverlay(t)
	install := p.readInstallCommands(t, manager)
	p.publish(t, p.key, "last")
	o.run(install)

	p.publish(t, p.generateKey(t, ""), "last next")
	// The machine trusts the new key for its other sources, which must not count for this one.
	o.run("curl -fsS -o /etc/apt/trusted.gpg.d/other.asc " + p.url + "/perch.asc")
	if output, _ := o.try(manager.upgrade); !strings.Contains(output, manager.unknownKey) {
		t.Errorf("want %q in:\n%s", manager.unknownKey, output)
	}
	o.wantVersion(released.Version)
	o.run(install + manager.upgrade)
	o.wantVersion(p.nextVersion)
}

func (p *publisher) extendKey(t *testing.T, manager packageManager) {
	key := p.generateKey(t, "--faked-system-time=$(date -d '3 years ago' +%s)")
	if output, err := p.try(t, `"$SOURCE/packaging/repositories.sh" `+key+" expired last"); err == nil || !strings.Contains(output, "extend it") {
		t.Errorf("got error %v and output %q, want a refusal of the expired key", err, output)
	}
	o := newOverlay(t)
	install := p.readInstallCommands(t, manager)
	p.run(t, "gpg --armor --export "+key+" >expired.asc; gpg --quick-set-expire "+key+" 2y")
	p.publish(t, key, "last")
	p.run(t, "mv site/perch.asc extended.asc; cp expired.asc site/perch.asc")
	if output, err := o.try(install); err == nil {
		t.Errorf("the expired key was accepted:\n%s", output)
	}
	p.run(t, "mv extended.asc site/perch.asc")
	o.run(install)
	o.wantVersion(released.Version)
}

// runRole runs the role without `perch setup`, which needs a kubelet.
func (p *publisher) runRole(t *testing.T, manager packageManager) {
	o := newOverlay(t)
	p.publish(t, p.key, "last next")
	variables, err := json.Marshal(map[string]string{
		"perch_url": "https://git.example.com/fleet.git", "perch_format": manager.format,
		"perch_repository_url": p.url, "perch_repository_key": p.run(t, "cat site/perch.asc"),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(o.path("/tmp/ansible"), os.DirFS(filepath.Join(repositoryRoot, "examples/ansible"))); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(o.path("/tmp/variables.json"), variables, 0o600); err != nil {
		t.Fatal(err)
	}
	const playbook = "ansible-playbook -i localhost, -c local -e ansible_become=false -e @/tmp/variables.json /tmp/ansible/playbook.yaml -e perch_version="
	o.run(playbook + released.Version + " --check; test ! -e /usr/bin/perch")

	o.run("sed -i '/- name: Run perch setup/,$d' /tmp/ansible/roles/perch/tasks/main.yaml")
	o.run(playbook + released.Version + "; " + manager.upgrade)
	o.wantVersion(released.Version)
	o.run(playbook + p.nextVersion)
	o.wantVersion(p.nextVersion)
	if output := o.run(playbook + p.nextVersion); !strings.Contains(output, " changed=0 ") {
		t.Errorf("the second run made changes:\n%s", output)
	}
}

func (p *publisher) omitPreReleases(t *testing.T) {
	p.run(t, `mkdir candidate; cd candidate
		for file in ../next/*.{deb,rpm}; do name=${file##*/}; cp "$file" "${name/_linux/-rc.1_linux}"; done
		sha256sum perch_* >SHA256SUMS`)
	p.publish(t, p.key, "last candidate")
	if got := p.run(t, "ls site/*/pool/*"); strings.Contains(got, p.nextVersion[1:]) || !strings.Contains(got, released.Version[1:]) {
		t.Errorf("got the packages\n%s\nwant only those of %s", got, released.Version)
	}
}

func (p *publisher) refuseBadReleases(t *testing.T) {
	const rehash = "; sha256sum perch_* >SHA256SUMS"
	for name, tt := range map[string]struct{ damage, want string }{
		"a changed deb":          {"echo >>$(echo *.deb)", "does not match its checksum"},
		"a changed rpm":          {"echo >>$(echo *.rpm)", "does not match its checksum"},
		"a missing package":      {"rm *.rpm", "is missing"},
		"an unlisted package":    {"sed -i /deb$/d SHA256SUMS", "is not listed"},
		"no checksums":           {"rm SHA256SUMS", "has no SHA256SUMS"},
		"a renamed deb":          {"cp ../next/*.deb *.deb" + rehash, "instead of perch"},
		"a renamed rpm":          {"cp ../next/*.rpm *.rpm" + rehash, "instead of perch"},
		"the same release twice": {"rm *; cp ../next/* .", "more than one release"},
	} {
		t.Run(name, func(t *testing.T) {
			p.run(t, "rm -rf damaged; cp -r last damaged; cd damaged; "+tt.damage)
			output, err := p.try(t, `"$SOURCE/packaging/repositories.sh" `+p.key+" refused next damaged")
			if err == nil || !strings.Contains(output, tt.want) {
				t.Errorf("got error %v and output %q, want %q", err, output, tt.want)
			}
			if left := p.run(t, "find . -maxdepth 1 -name 'refused*'"); left != "" {
				t.Errorf("the failed run left %s", left)
			}
		})
	}
}

// publish replaces the served files with the result of `make repositories`.
func (p *publisher) publish(t *testing.T, key, releases string) {
	t.Helper()
	// The links let the Makefile run in this directory, so that it does not write to the source tree.
	p.run(t, `ln -sf "$SOURCE"/{Makefile,packaging,test} .
		make repositories KEY=`+key+" RELEASES='"+releases+`'
		rm -rf site; mv dist/repositories site`)
}

// generateKey returns the fingerprint of a new key that is valid for two years.
func (p *publisher) generateKey(t *testing.T, flags string) string {
	t.Helper()
	return p.run(t, "gpg --batch --yes --passphrase '' --status-fd 1 "+flags+
		` --quick-generate-key 'perch packages' rsa2048 sign 2y 2>/dev/null | awk '/KEY_CREATED/ {print $4}'`)
}

// readInstallCommands returns the documented commands that add the repository and install perch.
func (p *publisher) readInstallCommands(t *testing.T, manager packageManager) string {
	return strings.ReplaceAll(manual.Blocks(t, "docs/install.md", manager.name, "sh")[0], "https://packages.example.com/perch", p.url)
}

func (p *publisher) run(t *testing.T, script string) string {
	t.Helper()
	output, err := p.try(t, script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, output)
	}
	return output
}

// try runs a script in the publisher's directory, with its keyring. SOURCE is the root of the source tree.
func (p *publisher) try(t *testing.T, script string) (string, error) {
	result := testutil.In(t, p.dir, "SOURCE="+testutil.FindRoot(), "GNUPGHOME="+filepath.Join(p.dir, "gnupg"), "MAKEFLAGS=").Script(script)
	return strings.TrimSpace(result.Output), result.Err
}
