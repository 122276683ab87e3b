//go:build e2efleet

package multinode

import (
	"context"
	"encoding/base64"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/manual"
)

const everydayPage = "docs/everyday-changes.md"

// TestEverydayChanges_OnThreeNodes follows the recipes of the manual that need several API servers, or kubeadm's certificates.
func TestEverydayChanges_OnThreeNodes(t *testing.T) {
	ctx := limit(t, 30*time.Minute)
	c := newKeyCluster(ctx, t)
	c.run("a name is added to the certificate", func(t *testing.T) { c.addCertificateName(ctx, t) })
	c.run("the service account key is rotated", func(t *testing.T) { c.rotateTokenKey(ctx, t) })
	c.run("the token issuer is changed", func(t *testing.T) { c.changeTokenIssuer(ctx, t) })
}

func (c *keyCluster) addCertificateName(ctx context.Context, t *testing.T) {
	recipe := manual.Blocks(t, everydayPage, "Add a name to the API server's certificate", "sh")[0]
	before := c.describeContainers(ctx)
	for _, m := range c.Nodes {
		isAccepted := func(name string) bool {
			_, err := c.tryOnNode(ctx, m, "curl -sS --noproxy '*' --cacert /etc/kubernetes/pki/ca.crt --connect-to ::"+m.IP+": https://"+name+":6443/readyz")
			return err == nil
		}
		if isAccepted("api.example.com") {
			t.Fatalf("%s already has the name", m.Name)
		}
		c.runOnNode(ctx, m, recipe)
		c.await(2*time.Minute, m.Name+" serves the new name", func() bool { return isAccepted("api.example.com") })
		if !isAccepted("kubernetes.default.svc") || !isAccepted(m.IP) {
			t.Errorf("%s has lost a name", m.Name)
		}
	}
	if after := c.describeContainers(ctx); after != before {
		t.Errorf("containers have restarted:\n%s\nbecame\n%s", before, after)
	}
}

func (c *keyCluster) rotateTokenKey(ctx context.Context, t *testing.T) {
	const heading = "Rotate the service account key"
	commands := manual.Blocks(t, everydayPage, heading, "sh")
	diffs := manual.Blocks(t, everydayPage, heading, "diff")
	push := manual.Blocks(t, everydayPage, "Push a change", "sh")[0]
	clone := &gittest.Repo{T: t, Dir: filepath.Join(c.laptop, "fleet")}
	c.runInClone(ctx, "kubectl create serviceaccount app")
	before := c.issueTokens(ctx, "before")

	c.runInClone(ctx, commands[0])
	clone.ApplyDiff(diffs[0])
	c.runInClone(ctx, push)
	clone.ApplyDiff(diffs[1])
	c.runInClone(ctx, commands[1])

	for i, after := range c.issueTokens(ctx, "after") {
		// The header of a token names its key.
		if header, _, _ := strings.Cut(after, "."); strings.HasPrefix(before[i], header+".") {
			t.Errorf("signer %d still uses the old key", i)
		}
		for _, m := range c.Nodes {
			for _, token := range []string{before[i], after} {
				// The discovery API is open to every user who is not anonymous.
				c.runOnNode(ctx, m, "curl -fsS --noproxy '*' --cacert /etc/kubernetes/pki/ca.crt -H 'Authorization: Bearer "+token+"' https://"+m.IP+":6443/api", "APIVersions")
			}
		}
	}
}

// changeTokenIssuer needs the service account of rotateTokenKey.
func (c *keyCluster) changeTokenIssuer(ctx context.Context, t *testing.T) {
	const heading = "Change the token issuer"
	diffs := manual.Blocks(t, everydayPage, heading, "diff")
	clone := &gittest.Repo{T: t, Dir: filepath.Join(c.laptop, "fleet")}
	before := strings.TrimSpace(c.runInClone(ctx, "kubectl create token app"))

	clone.ApplyDiff(diffs[0])
	c.runInClone(ctx, manual.Blocks(t, everydayPage, "Push a change", "sh")[0])
	clone.ApplyDiff(diffs[1])
	c.runInClone(ctx, manual.Blocks(t, everydayPage, heading, "sh")[0])

	after := strings.TrimSpace(c.runInClone(ctx, "kubectl create token app"))
	_, rest, _ := strings.Cut(after, ".")
	payload, _, _ := strings.Cut(rest, ".")
	if claims, err := base64.RawURLEncoding.DecodeString(payload); !strings.Contains(string(claims), `"iss":"https://oidc.example.com"`) {
		t.Errorf("the token has the claims %s (%v), want the new issuer", claims, err)
	}
	for _, m := range c.Nodes {
		for _, token := range []string{before, after} {
			c.runOnNode(ctx, m, "curl -fsS --noproxy '*' --cacert /etc/kubernetes/pki/ca.crt "+
				"-H 'Authorization: Bearer "+token+"' https://"+m.IP+":6443/api", "APIVersions")
		}
	}
}

// issueTokens returns a token from an API server, and one from the controller manager.
func (c *keyCluster) issueTokens(ctx context.Context, name string) []string {
	c.t.Helper()
	output := c.runInClone(ctx, "kubectl create token app; echo\n"+
		"kubectl create -f - > /dev/null <<< $'---\\n{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, "+
		"metadata: {name: "+name+", annotations: {kubernetes.io/service-account.name: app}}}'\n"+
		"kubectl wait secret "+name+" --for 'jsonpath={.data.token}' --timeout 3m > /dev/null\n"+
		"kubectl get secret "+name+" -o 'jsonpath={.data.token}' | base64 -d")
	tokens := strings.Fields(output)
	if len(tokens) != 2 {
		c.t.Fatalf("got %d words, want two tokens", len(tokens))
	}
	return tokens
}
