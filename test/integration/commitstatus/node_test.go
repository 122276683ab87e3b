//go:build e2e

package commitstatus

import (
	"os"
	"strings"
	"testing"
)

// invalidField makes a commit fail to render.
const invalidField = ", imagePullPolicy: Sometimes"

func TestCommitStatus_NodeWithoutCluster(t *testing.T) {
	const name = "perch/node/n-1"
	s := newSite(t)
	first := s.push("")
	node := s.startAgent("n-1", s.notifications(""))
	s.startAgent("n-2", s.notifications(""))

	s.run("each node has its own status", func(*testing.T) {
		s.awaitStatus(first, name, "success: 1 of 1 node")
		s.awaitStatus(first, "perch/node/n-2", "success: 1 of 1 node")
	})

	s.run("a refused commit stays a failure after its fix", func(t *testing.T) {
		bad := s.push(invalidField)
		if got := s.awaitStatus(bad, name, "failure: refused on n-1: "); !strings.Contains(got, "app.yaml") || !strings.Contains(got, "Sometimes") {
			t.Errorf("status %q does not name the file and the value", got)
		}
		s.awaitStatus(s.push(""), name, "success")
		s.awaitStatus(bad, name, "failure")
	})

	s.run("superseded and skipped commits get a result, even across a crash", func(t *testing.T) {
		node.perch("hold", "--reason", "private words").wantExit(0)
		superseded := s.push("")
		if got := s.awaitStatus(superseded, name, "pending: 0 of 1 node; held by an operator"); strings.Contains(got, "private") {
			t.Errorf("status %q contains the operator's reason", got)
		}
		node.kill()
		skipped := s.commit("")
		head := s.push("")
		node.restart()
		s.awaitStatus(head, name, "pending")
		node.perch("release").wantExit(0)
		s.awaitStatus(head, name, "success: 1 of 1 node")
		s.awaitStatus(superseded, name, "success: 1 of 1 node, as part of a later commit")
		s.awaitStatus(skipped, name, "success: 1 of 1 node, as part of a later commit")
		if statuses := s.gitea.Statuses(first, name); len(statuses) > 2 {
			t.Errorf("the restart has repeated a status: %v", statuses)
		}
	})

	s.run("a commit whose successor fails does not stay pending", func(*testing.T) {
		node.perch("hold", "--reason", "test").wantExit(0)
		superseded := s.push("")
		s.awaitStatus(superseded, name, "pending")
		bad := s.push(invalidField)
		s.awaitStatus(superseded, name, "error: superseded by "+bad[:12]+" (refused on n-1); reached 0 of 1 node")
		node.perch("release").wantExit(0)
		s.awaitStatus(s.push(""), name, "success")
	})

	s.run("a token that may only read is reported, and its replacement is picked up", func(*testing.T) {
		s.gitea.WriteToken("token", s.gitea.CreateToken("read:repository"))
		commit := s.push("")
		node.awaitOutput("the token needs the scope write:repository")
		s.gitea.WriteToken("token", s.gitea.Token)
		s.awaitStatus(commit, name, "success")
	})

	// The site pushes with the token that sets statuses, which shows that the warning is justified.
	s.run("perch check warns unless signatures are required", func(t *testing.T) {
		const warning = "a gitea token that may set a status may also push"
		check := node.perch("check")
		check.ExitCode()
		if !strings.Contains(check.output(), warning) {
			t.Errorf("perch check does not warn:\n%s", check.output())
		}

		config, err := os.ReadFile(node.config)
		if err != nil {
			t.Fatal(err)
		}
		signers := s.gitea.WriteToken("signers", "ada@example.com ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl")
		verifying := strings.Replace(string(config), "source: {", "source: {verify: {mode: required, allowedSigners: "+signers+"}, ", 1)
		check = s.start(s.repo.Dir, "check", "--config", s.gitea.WriteToken("verifying.yaml", verifying))
		check.ExitCode()
		if output := check.output(); strings.Contains(output, warning) || !strings.Contains(output, "commit-status") {
			t.Errorf("perch check warns although signatures are required, or did not run:\n%s", output)
		}
	})
}
