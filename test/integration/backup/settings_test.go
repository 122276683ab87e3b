//go:build e2e

package backup

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/test/framework/minio"
)

func TestAgent_TakesItsDestinationFromGit(t *testing.T) {
	r := newRig(t)
	server := minio.Start(t)
	repo := gittest.New(t)
	read := func(name string) string {
		data, err := os.ReadFile(name)
		r.check(err)
		return string(data)
	}
	const encrypted = "../settings/testdata/"
	r.write("sops-key.txt", read(encrypted+"key.txt"))
	config := regexp.MustCompile(`(?m)^(source|backup):.*\n`).ReplaceAllString(read(r.path("perch.yaml")), "")
	r.write("perch.yaml", config+fmt.Sprintf("source: {url: %q, schedule: \"@every 1h\", jitter: 0s}\n", repo.Dir)+
		"backup: {schedule: \"@every 24h\"}\nsecrets: {identities: ["+r.path("sops-key.txt")+"]}\n")
	repo.Write("perch.yaml", fmt.Sprintf(`apiVersion: perch/v1alpha1
kind: Fleet
allowEmpty: true
overlays: []
agents:
- nodeSelector: {}
  backup:
    recipients: [%s]
    destinations:
    - s3: {url: "http://%s/%s/prod", accessKeyIDFile: id, secretAccessKeyFile: key}
`, r.recipient, server.Address, minio.Bucket))
	repo.Write("id", read(encrypted+"access-key-id"))
	repo.Commit("key", read(encrypted+"first-token"))
	r.backUp()
	agent, _ := r.startAgent()

	var current status.Node
	var output string
	await := func(want state.SettingsState) {
		t.Helper()
		r.until("the settings are "+string(want), func() bool {
			current = status.Node{}
			output = testutil.Run(t, r.perch, "status", "-o", "json", "--config", r.path("perch.yaml")).Output
			return json.Unmarshal([]byte(output), &current) == nil && current.Settings != nil && current.Settings.State == want
		})
	}
	await(state.SettingsFailed)
	if !strings.Contains(current.Settings.Reason, "SignatureDoesNotMatch") {
		t.Errorf("reason = %q, want the refusal of the store", current.Settings.Reason)
	}
	if strings.Contains(output, "s3cr3t") || strings.Contains(output, minio.AccessKeyID) {
		t.Errorf("the status has a credential: %s", output)
	}

	repo.Commit("key", read(encrypted+"secret-access-key"))
	r.check(agent.Signal(syscall.SIGUSR1))
	await(state.SettingsApplied)
	r.until("the existing backup is copied", func() bool {
		return slices.ContainsFunc(server.List(t), func(name string) bool { return strings.HasSuffix(name, ".age") })
	})
	r.run("etcd backups", 0, "http://"+server.Address)
}
