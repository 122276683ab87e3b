package scripts

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Each fixture is a node that a released commit of perch has managed: testdata/released has its configuration, manifests and
// repository, and package state has its state directory. The age key in it was made for the fixture and protects nothing.
// test/pin-release.sh adds the fixture of a new release.
//
// The node found web.yaml and foreign.yaml, and ran the commits "first", "web two" and "proxy two". An operator then rolled back to
// "web two" and held the Pod proxy. The newest commit is broken.
func TestUpgrade_FromReleasedState(t *testing.T) {
	t.Parallel()
	bin := buildPerch(t)
	for _, release := range listReleases(t) {
		state := "format-1-" + release
		if release == "477bb69" {
			state = "format-1"
		}
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			work := t.TempDir()
			if err := os.CopyFS(work, os.DirFS(filepath.Join("testdata/released", release))); err != nil {
				t.Fatal(err)
			}
			if err := os.CopyFS(filepath.Join(work, "node/state"), os.DirFS(filepath.Join("../../../sync/state/testdata", state))); err != nil {
				t.Fatal(err)
			}
			env := append(os.Environ(), "HOME="+work, "PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"))
			onNodes(t, work, releasedPrelude, env)("", upgradeFromRelease)
		})
	}
}

// listReleases returns the names of all pinned releases. It fails unless the list and the fixtures agree, so that the loss of
// either does not go unnoticed.
func listReleases(t *testing.T) []string {
	t.Helper()
	const list = "../../conformance/surface/releases.txt"
	text, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	var releases []string
	for line := range strings.Lines(string(text)) {
		name, _, _ := strings.Cut(line, " ")
		releases = append(releases, name)
	}
	slices.Sort(releases)
	fixtures, err := fs.Glob(os.DirFS("testdata/released"), "*")
	if err != nil || len(fixtures) == 0 || !slices.Equal(releases, fixtures) {
		t.Fatalf("%s has the releases %q, but testdata/released has %q (%v)", list, releases, fixtures, err)
	}
	return releases
}

const releasedPrelude = `
set -x
perch() { command perch --config "$PWD/node/agent.yaml" "$@"; }
manifests() { stat -c '%n %i %y' node/manifests/*; cat node/manifests/*; }
check_history() {
  perch history -o json > current.json
  grep -q '"kind":' history.json || sed -i '/"kind":/d' current.json
  diff history.json current.json
}
git init -q -b main fleet
git -C fleet fast-import --quiet < fleet.export
git -C fleet reset -q --hard
sed -i "s,/tmp/perch-fixture,$PWD," node/agent.yaml
chmod -R go-w node
find node -name age.txt -exec chmod 600 {} +
manifests > before
`

const upgradeFromRelease = `
# The upgrade changes no manifest, and only adds the kind of each change to a history that lacks it.
test "$(perch history -o json | grep -c '"kind":')" = 4
check_history
perch status > out || true
grep 'latency since the push' out
grep 'somebody works on it' out
perch once > out 2>&1 && exit 1
grep 'invalid YAML' out
check_history
manifests | diff before -

# The commit that the node runs still renders to the same manifests.
git -C fleet checkout -q HEAD~2 -- .
git -C fleet -c user.name=tester -c user.email=tester@example.com commit -q -m 'back to web two'
perch release --pod kube-system/proxy
perch release
perch once
manifests | diff before -

# Rollbacks reach the revisions that the released perch has kept.
# The node has undone that revision before, so the command asks for its commit.
perch rollback --dry-run >out
perch rollback "$(grep -o 'you want, run .perch rollback [0-9a-f]*' out | grep -o '[0-9a-f]*$')"
grep proxy:v2 node/manifests/proxy.yaml
perch rollback "$(git -C fleet rev-list --max-parents=0 HEAD)"
grep web:v1 node/manifests/web.yaml
grep proxy:v1 node/manifests/proxy.yaml
perch release
perch once
grep web:v2 node/manifests/web.yaml
grep foreign:v1 node/manifests/foreign.yaml
`
