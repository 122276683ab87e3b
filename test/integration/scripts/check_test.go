package scripts

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/manual"
)

// checkResults runs perch check, and returns the status and the message of each check.
func (n *setupNode) checkResults(wantCode int) map[string]string {
	n.t.Helper()
	var report struct {
		Passed bool
		Checks []struct{ Name, Status, Message, Fix string }
	}
	if err := json.Unmarshal([]byte(n.perch("check -o json", wantCode)), &report); err != nil || report.Passed != (wantCode == 0) {
		n.t.Fatalf("got report %+v and error %v", report, err)
	}
	results := map[string]string{}
	for _, check := range report.Checks {
		results[check.Name] = check.Status + ": " + check.Message
		if needsFix := check.Status == "fail" || check.Status == "warn"; needsFix != (check.Fix != "") {
			n.t.Errorf("check %s has status %s and fix %q", check.Name, check.Status, check.Fix)
		}
	}
	return results
}

func TestCheck_Scenarios(t *testing.T) {
	bin := buildSetupTools(t)
	newNode := func(t *testing.T) *setupNode {
		n := newSetupNode(t, bin)
		n.installPod()
		n.perch("setup --no-start --url "+n.url, 0)
		return n
	}

	t.Run("suggests setup on a new node", func(t *testing.T) {
		newSetupNode(t, bin).perch("check", 2, "Fix: run `perch setup --url URL`")
	})

	t.Run("changes nothing, with or without an agent", func(t *testing.T) {
		n := newNode(t)
		before := n.snapshot()
		results := n.checkResults(0)
		n.wantUnchanged(before)
		says(t, results["agent"], "warn: the agent is not running")
		for _, name := range []string{"configuration", "git", "manifests", "kubelet", "runtime", "next-sync"} {
			says(t, results[name], "pass: ")
		}
		for name := range results {
			says(t, manual.Section(t, "docs/cli.md", "Checks"), "`"+name+"`")
		}

		n.perch("setup", 0)
		before = n.snapshot()
		says(t, n.checkResults(0)["agent"], "pass: running")
		n.wantUnchanged(before)
	})

	t.Run("reports independent failures together", func(t *testing.T) {
		n := newNode(t)
		n.sh("rm cri.sock; mv fleet.git down.git")
		results := n.checkResults(1)
		says(t, results["git"], "fail: ")
		says(t, results["runtime"], "fail: ")
		says(t, results["manifests"], "skip: ")
	})

	t.Run("reports an unsigned commit", func(t *testing.T) {
		n := newNode(t)
		n.sh(`ssh-keygen -q -t ed25519 -N '' -f signer; echo "ada@example.com $(cat signer.pub)" > signers
git -C fleet -c gpg.format=ssh -c user.signingKey=$PWD/signer commit -q -S --allow-empty -m signed; git -C fleet push -q origin HEAD:main`)
		n.perch("setup --no-start --allowed-signers signers", 0, "signed by ada@example.com")
		n.push("main", "2")
		results := n.checkResults(1)
		says(t, results["git"], "pass: ")
		says(t, results["signature"], "fail: ")
	})

	t.Run("reports a Secret that the node cannot decrypt", func(t *testing.T) {
		n := newNode(t)
		n.write("fleet/pods/password", manual.Read(t, "test/integration/scripts/testdata/secrets/password"))
		n.sh("echo 'secretGenerator: [{name: s, namespace: kube-system, files: [password]}]' >> fleet/pods/kustomization.yaml")
		n.addPod("b", "  containers: [{name: b, image: \"example.com/b:1\", volumeMounts: [{name: s, mountPath: /s}]}]\n  volumes: [{name: s, secret: {secretName: s}}]\n")
		says(t, n.checkResults(1)["keys"], "fail: cannot decrypt a Secret of Pod kube-system/b")
		n.write("key", manual.Read(t, "internal/sops/testdata/keys/age.txt"))
		n.perch("setup --no-start --identity-file key", 0, "can decrypt the Secrets of kube-system/b")
	})

	t.Run("reports whether the kubelet rotates the agent's credential", func(t *testing.T) {
		n := newNode(t)
		server := httptest.NewTLSServer(http.NotFoundHandler())
		defer server.Close()
		n.write("kubelet-client-current.pem", newCertificate(t, "system:node:cp-1", time.Now().AddDate(1, 0, 0)))
		n.write("kubelet.conf", fmt.Sprintf(`current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: %q, certificate-authority: %[2]q}}]
users: [{name: a, user: {client-certificate: %[2]q, client-key: %[2]q}}]
`, server.URL, n.work+"/kubelet-client-current.pem"))
		n.write("flags.env", "KUBELET_KUBEADM_ARGS=--cert-dir="+n.work+"\n")
		n.write("perch.yaml", strings.Replace(n.read("perch.yaml"), "restart: []", "flags: ["+n.work+"/flags.env]", 1)+"kubernetes: {identity: kubelet}\n")
		results := n.checkResults(1)
		says(t, results["coordination"], "fail: ")
		says(t, results["credential"], "warn: ", "is not rotated")
		n.write("flags.env", `KUBELET_KUBEADM_ARGS="--rotate-certificates=true --cert-dir=`+n.work+"\"\n")
		says(t, n.checkResults(1)["credential"], "pass: the kubelet rotates")
	})

	t.Run("reports an expired certificate", func(t *testing.T) {
		n := newNode(t)
		n.write("tls.crt", newCertificate(t, "b", time.Date(2021, 1, 1, 0, 0, 0, 0, time.UTC)))
		n.write("manifests/b.yaml", n.addPod("b", "  containers: [{name: b, image: \"example.com/b:1\", volumeMounts: [{name: c, mountPath: /tls.crt}]}]\n"+
			"  volumes: [{name: c, hostPath: {path: "+n.work+"/tls.crt}}]\n"))
		says(t, n.checkResults(1)["certificates"], "fail: "+n.work+"/tls.crt (used by kube-system/b) expired on 2021-01-01")
		n.perch("setup", 1, "Fix the failed checks")
		n.wantUnit("inactive", "disabled")
	})
}

// newCertificate returns a self-signed certificate and its key in PEM format.
func newCertificate(t *testing.T, name string, notAfter time.Time) string {
	t.Helper()
	return certtest.New(x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: notAfter.AddDate(-1, 0, -1), NotAfter: notAfter}, nil).PEM()
}
