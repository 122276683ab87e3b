package scripts

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

const plainURL = "http://git.test/fleet/.git"

// newPlainHTTPNode returns a node whose repository is also at plainURL. The server listens on loopback, and acts as the
// proxy for that name.
func newPlainHTTPNode(t *testing.T, bin string) *setupNode {
	t.Helper()
	n := newSetupNode(t, bin)
	n.sh("git -C fleet branch -M main")
	repository := &gittest.Repo{T: t, Dir: n.work + "/fleet"}
	proxy, _ := gittest.Serve(t, "127.0.0.1", repository.Backend(2))
	t.Setenv("HTTP_PROXY", proxy)
	t.Setenv("NO_PROXY", "other.test")
	return n
}

// setSource replaces the fields of the section source, which must be the last one.
func (n *setupNode) setSource(fields string) {
	others, _, _ := strings.Cut(n.read("perch.yaml"), "source:")
	n.write("perch.yaml", others+"source: {"+fields+"}\n")
}

// forgetURLs leaves the record of the accepted commit as release 0.11.0 writes it.
func (n *setupNode) forgetURLs() {
	n.t.Helper()
	var record map[string]any
	if err := json.Unmarshal([]byte(n.read("state/accepted.json")), &record); err != nil {
		n.t.Fatal(err)
	}
	older, err := json.Marshal(map[string]any{"accepted": record["accepted"]})
	if err != nil {
		n.t.Fatal(err)
	}
	n.write("state/accepted.json", string(older))
}

func TestAgent_DoesNotBeginToFollowPlainHTTP(t *testing.T) {
	const risk = "source.url uses plain HTTP"
	bin := buildSetupTools(t)

	t.Run("a new node installs nothing until the printed flag is passed", func(t *testing.T) {
		n := newPlainHTTPNode(t, bin)
		n.perch("setup --start --url "+plainURL, 1, "FAIL  signature", "--insecure-http")
		n.setSource("url: '" + plainURL + "'")
		n.perch("once", 4, risk, "source.insecureHTTP")
		n.perch("status", 0, risk)
		n.perch("check", 1, "FAIL  signature")
		n.wantNoManifests()

		n.perch("setup --no-start --insecure-http", 0, "set source.insecureHTTP to true", "WARN  signature")
		n.perch("once", 0)
		says(t, n.sh("cat manifests/*"), "example.com/a:1")
		if status := n.perch("status", 0); strings.Contains(status, risk) {
			t.Errorf("the status warns despite the setting:\n%s", status)
		}
	})
	t.Run("an upgraded node keeps getting fixes, but only from its URL", func(t *testing.T) {
		n := newPlainHTTPNode(t, bin)
		n.setSource("url: '" + plainURL + "', insecureHTTP: true")
		n.perch("once", 0)
		n.forgetURLs()
		n.setSource("url: '" + plainURL + "'")
		for _, image := range []string{"2", "3"} {
			n.push("main", image)
			n.perch("once", 0)
			says(t, n.sh("cat manifests/*"), "example.com/a:"+image)
		}
		n.perch("status -o json", 0, `"kind": "transport"`, "this node follows "+plainURL)
		n.perch("check", 1, "FAIL  signature", "PASS  git")
		n.setSource("url: 'http://moved.test/fleet/.git'")
		n.perch("once", 4, risk)
	})
	t.Run("an upgraded node with another source does not switch to plain HTTP", func(t *testing.T) {
		n := newPlainHTTPNode(t, bin)
		n.setSource("url: " + n.url)
		n.perch("once", 0)
		n.forgetURLs()
		n.perch("once", 0)
		n.setSource("url: '" + plainURL + "'")
		n.perch("once", 4, risk)
	})
}
