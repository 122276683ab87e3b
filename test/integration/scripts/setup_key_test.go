package scripts

import (
	"strings"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/manual"
)

// readRecipient returns the public key of a key file, which must also be acceptable to the agent.
func (n *setupNode) readRecipient(name string) string {
	n.t.Helper()
	identities, err := sops.ReadIdentities([]string{n.work + "/" + name})
	if err != nil || len(identities) != 1 {
		n.t.Fatalf("got %d identities and error %v, want one identity", len(identities), err)
	}
	return identities[0].Recipient
}

func (n *setupNode) wantNoAgeKey() {
	n.t.Helper()
	if files := n.sh("find . -maxdepth 1 -type f -name '*age.txt*'"); files != "" {
		n.t.Errorf("setup has created %s", files)
	}
}

func createsAgeKey(n *setupNode) {
	n.installPod()
	n.perch("setup --dry-run --url "+n.url, 0, "age.txt: create this node's age key", "to secrets.identities")
	n.perch("setup --url /nonexistent.git", 1, "No changes.")
	n.wantNoAgeKey()

	output := n.perch("setup --no-start --url "+n.url, 0, "age.txt: create this node's age key")
	first := n.readRecipient("age.txt")
	says(n.t, output, "\n  "+first+"\n")
	if strings.Contains(output, "AGE-SECRET-KEY") {
		n.t.Error("the output contains the private key")
	}
	before := n.snapshot()
	n.perch("setup --no-start -o json", 0, `"actions": []`, first)
	n.wantUnchanged(before)

	n.write("age.txt", "damaged\n")
	n.perch("setup --no-start", 1, "FAIL  keys", "No changes.")
	says(n.t, n.read("age.txt"), "damaged")

	// A reinstalled machine has got its configuration back, but not its key.
	n.sh("rm age.txt")
	config := n.read("perch.yaml")
	n.perch("setup --dry-run", 0, "create this node's age key")
	output = n.perch("setup", 0, "create this node's age key", "No Pod was restarted.")
	says(n.t, output, n.readRecipient("age.txt"))
	if n.read("perch.yaml") != config {
		n.t.Errorf("the configuration has changed to\n%s", n.read("perch.yaml"))
	}
}

// addsAgeKeyLater covers a node that an earlier release has set up. The key is not the cause of the pending change.
func addsAgeKeyLater(n *setupNode) {
	n.installPod()
	n.write("perch.yaml", n.read("perch.yaml")+"source: {url: "+n.url+"}\netcd: {allowBootstrap: false}\n")
	n.write("hold", "testing\n")
	n.push("main", "2")
	n.sh("systemctl start perch")
	n.answers("state/perch.sock")
	n.perch("setup", 0, "create this node's age key", "restart perch.service")
	n.readRecipient("age.txt")
	says(n.t, n.read("perch.yaml"), "identities: ["+n.work+"/age.txt]")
}

func keepsOwnKeys(n *setupNode) {
	n.installPod()
	original := n.read("perch.yaml")
	n.write("own.txt", manual.Read(n.t, "internal/sops/testdata/keys/age.txt"))
	n.perch("setup --no-start --identity-file own.txt --url "+n.url, 0, n.readRecipient("own.txt"))
	n.sh("rm own.txt")
	n.perch("setup --no-start", 1, "FAIL  keys")

	n.write("perch.yaml", original+"secrets: {identities: []}\n")
	n.perch("setup --no-start --url "+n.url, 0)

	// The link may lead to a file system that is not mounted yet.
	n.write("perch.yaml", original)
	n.sh("ln -s target-age.txt age.txt")
	n.perch("setup --no-start --url "+n.url, 0)
	n.wantNoAgeKey()
}
