package scripts

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/suites"
)

// toured maps each page and section that contains perch commands to the test that runs them.
var toured = map[string]map[string]string{
	"docs/install.md": {
		"Make the repository":       "TestREADME_AdoptsRecordedManifests",
		"First start":               "TestSetup_RunsAsInstallDocumentsIt",
		"Production checklist":      "TestDocs_ProductionCommit",
		"Check a node":              "TestSetup_RunsAsInstallDocumentsIt",
		"Try it without any change": "TestSetup_TrialChangesNothing",
		"Downgrade perch":           "TestPackage_DowngradesToTheLastRelease",
		"Remove perch":              "TestRemoval_LeavesNothingInTheCluster",
	},
	"docs/everyday-changes.md": {
		"Push a change":                  "TestEverydayChanges_AreConfirmed",
		"Rotate the service account key": "TestEverydayChanges_OnThreeNodes",
		"Change the token issuer":        "TestEverydayChanges_OnThreeNodes",
	},
	"docs/external-etcd.md":   {"Control-plane nodes": "TestExternalEtcd_AsAService", "Restore a backup": "TestExternalEtcd_WithStandaloneHosts"},
	"docs/secrets.md":         {"Set up": "TestEncryption_OnThreeNodes", "Encryption at rest": "TestEncryption_OnThreeNodes"},
	"README.md":               {"Adopt a kubeadm cluster": "TestREADME_AdoptsThreeNodes"}, // which needs three nodes, and so is in test/e2e/multinode
	"docs/getting-started.md": {"Make a change": "TestGettingStarted_RunsInTheSandbox", "Make a mistake": "TestGettingStarted_RunsInTheSandbox"},
	"docs/pull-requests.md":   {"Check a change": "TestCheckingARepositoryAsItIsWritten"},
	"docs/several-clusters.md": {
		"Add a cluster":       "TestMonorepo_AdoptsAndUpgradesOneCluster",
		"Upgrade one cluster": "TestMonorepo_AdoptsAndUpgradesOneCluster",
	},
	"docs/workers.md": {
		"Nodes with generated names": "TestCheckingARepositoryAsItIsWritten",
		"Run a Pod on workers":       "TestWorkers_RunAPodAsDocumented",
	},
	"docs/special-cases.md": {
		"Move the only control-plane node": "TestSingleNode_ChangesItsAddress",
		"Pods from a `staticPodURL`":       "TestPodsOfAStaticPodURLAreTakenOver",
	},
	"docs/operations.md": {
		"See where a node stands":          "TestOperationsAsTheyAreWritten",
		"Roll back":                        "TestOperationsAsTheyAreWritten",
		"Hold a node":                      "TestOperationsAsTheyAreWritten",
		"Retry a revision":                 "TestOperationsAsTheyAreWritten",
		"Restart a Pod":                    "TestOperationsAsTheyAreWritten",
		"Change the agent's configuration": "TestOperationsAsTheyAreWritten",

		"Reboot a node": "TestMaintenance_OnThreeNodes",
		"Plain kubeadm": "TestPlainKubeadmUpgrade_KeepsSettingsFromGit",
		"Rotate a CA":   "TestCARotation_OnThreeNodes",
	},
	"docs/nodes.md": {
		"A node is dead":    "TestNodes_ReplacesTheFirstNode",
		"Add a node":        "TestNodes_GrowsFromOneToThree",
		"Add an endpoint":   "TestEndpoint_LetsAPlainClusterGrow",
		"Remove a node":     "TestDisasterRecoveryAsItIsWritten",
		"Join from a clone": "TestAnUpgradeAndAJoinAsTheyAreWritten",
	},
	"docs/upgrade.md":  {"Upgrade by hand": "TestAnUpgradeAndAJoinAsTheyAreWritten"},
	"docs/rollouts.md": {"Set up": "TestEnroll_RunsAsDocumented", "Steer a rollout": "TestSteeringARolloutAsItIsWritten"}, // which needs an API server, and so is in test/integration/fleetcommands
	"docs/disaster.md": { // which needs three nodes, and so is in test/e2e/multinode
		"Move etcd's data":      "TestEtcdData_SurvivesOneLineChanges",
		"Quorum is lost":        "TestDisasterRecoveryAsItIsWritten",
		"etcd is full":          "TestRecovery_OnThreeNodes",
		"All machines are lost": "TestRestore_OneNode",
	},
}

// nightlyTargets holds the documented make targets that .ci/run leaves to a shard, with the name of that shard.
var nightlyTargets = map[string]string{"packages": "package-contents", "robustness": "robustness-stacked"}

func isNightlyTarget(target string) bool {
	return slices.ContainsFunc(suites.Table(), func(shard suites.Shard) bool { return shard.Name == nightlyTargets[target] })
}

func commands(text string) (blocks []string) { return manual.FindBlocks(text, "sh") }

// Untested commands in the documentation go stale.
func TestEveryCommandOfTheDocumentsIsRunBySomething(t *testing.T) {
	ci, tests := manual.Read(t, ".ci/run"), ""
	for _, folder := range []string{"integration/scripts", "integration/fleetcommands", "e2e/multinode", "e2e/hosts", "e2e/kubeadm", "e2e/singlenode", "e2e/packages", "conformance/sops"} {
		files, _ := filepath.Glob("../../" + folder + "/*_test.go") //nolint:errcheck // the pattern is good
		for _, file := range files {
			tests += manual.Read(t, filepath.Join("test/integration/scripts", file))
		}
	}
	pages, err := filepath.Glob("../../../docs/*.md")
	if err != nil || len(pages) < 15 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	development, _ := filepath.Glob("../../../docs/development/*.md") // The pattern is valid.
	for _, page := range slices.Concat(pages, development, []string{"../../../README.md"}) {
		page = strings.TrimPrefix(page, "../../../")
		for _, part := range strings.Split(manual.Read(t, page), "\n## ") {
			heading, text, _ := strings.Cut(part, "\n")
			for _, line := range strings.Split(strings.Join(commands(text), "\n"), "\n") {
				test, words := toured[page][heading], strings.Fields(strings.TrimPrefix(line, "sudo "))
				switch {
				case len(words) < 2:
				case words[1] == "sandbox" && strings.Contains(tests, "func TestGettingStarted_RunsInTheSandbox("):
				case words[0] == "perch" && (test == "" || !strings.Contains(tests, "func "+test+"(")):
					t.Errorf("%s, %s: %q is run by no test", page, heading, line)
				case words[0] == "make" && isNightlyTarget(words[1]):
				case words[0] == "make" && !regexp.MustCompile(`(?m)^ *(free \w+ && )?step make `+words[1]+`\b`).MatchString(ci):
					t.Errorf("%s, %s: %q is not run by .ci/run", page, heading, line)
				}
			}
		}
	}
}

// fleetSite is a site whose repository is examples/fleet, and whose commands go to its node.
func fleetSite(t *testing.T) *site {
	t.Helper()
	s := newSite(t, buildPerch(t))
	examples := filepath.Join(testutil.FindRoot(), "examples")
	s.sh("rm -r fleet/pods; mkdir examples; cp -r " + examples + "/fleet examples; cp -r examples/fleet/. fleet; cd fleet; git add -A; git commit -q -m one; git push -q origin HEAD:main")
	s.configure("perch.yaml", "main", "state", "")
	s.write("perch.yaml", strings.Replace(s.read("perch.yaml"), "{name: cp-1}", `{name: cp-1, labels: {node-role.kubernetes.io/control-plane: ""}}`, 1))
	return s
}

// tour runs a documented shell block on the site's node, with the site's configuration and a stub for systemctl.
func (s *site) tour(block string) string {
	s.t.Helper()
	s.t.Log(block)
	return s.sh(`
perch() {
  case $1 in validate|render) command perch "$@"; return;; diff) command perch "$@" || [ $? = 6 ]; return;; run) echo "perch run"; return;; esac
  command perch "$@" --config perch.yaml 2>> tour.log || { code=$?; echo "[exit code $code]"; [ $1 = plan ] && [ $code -ge 4 ]; }
}
systemctl() {
  case "$*" in "reload perch") kill -HUP "$(cat agent.pid)";; "enable --now perch") echo "perch is enabled";; *) return 1;; esac
}
` + strings.ReplaceAll(block, "/etc/perch/", s.work+"/"))
}

func says(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("%q is missing from\n%s", text, out)
		}
	}
}

func TestCheckingARepositoryAsItIsWritten(t *testing.T) {
	s := fleetSite(t)
	s.sh("cd fleet; sed -n '/^nodes:/,$p' nodes.yaml >> perch.yaml")
	s.sh("cd fleet; sed -i 's/cpu: 100m/cpu: 200m/' base/kube-scheduler.yaml; git checkout -q -b more; git commit -q -a -m more")
	says(t, s.tour("cd fleet\n"+manual.Blocks(t, "docs/pull-requests.md", "Check a change", "sh")[0]), "kube-system/kube-scheduler restarts")
	s.sh("cd fleet; sed -i 's/$(HOST_IP)/${node.ip}/' base/*.yaml; ! perch validate .")
	says(t, s.tour("cd fleet\n"+manual.Blocks(t, "docs/workers.md", "Sample values", "sh")[0]), "valid: 3 nodes")
}

func TestExampleFleet_UpgradesAsItsREADMESays(t *testing.T) {
	s := fleetSite(t)
	says(t, s.sh("cd fleet\n"+commands(manual.Read(t, "examples/fleet/README.md"))[0]), "git commit")
	says(t, s.sh("cd fleet; perch render . --node cp-1 --label node-role.kubernetes.io/control-plane="), "kube-apiserver:v1.37.4", "kube-scheduler:v1.37.4")
}

func TestExampleFleet_ChangesSomeNodesAsItsREADMESays(t *testing.T) {
	s := fleetSite(t)
	overlays := manual.FindBlocks(manual.Read(t, "examples/fleet/README.md"), "yaml")[0]
	s.write("fleet/perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\n"+overlays)
	s.sh("cd fleet; mkdir overlays/large; printf 'resources: [../control-plane]\\ncommonAnnotations: {size: large}\\n' > overlays/large/kustomization.yaml")
	says(t, s.sh("cd fleet; perch validate . --nodes nodes.yaml"), "valid: 3 nodes")
	for node, isChanged := range map[string]bool{"cp-1": false, "cp-3": true} {
		if strings.Contains(s.sh("cd fleet; perch render . --node "+node), "size: large") != isChanged {
			t.Errorf("want the setting on %s: %t", node, isChanged)
		}
	}
}

func TestOperationsAsTheyAreWritten(t *testing.T) {
	s := fleetSite(t)
	block := func(heading string) string {
		return strings.Join(manual.Blocks(t, "docs/operations.md", heading, "sh"), "")
	}
	agent := s.run("perch.yaml")
	agent.says("confirmed: the node runs", 1)
	s.write("agent.pid", strconv.Itoa(agent.Pid))
	goodCommit := strings.TrimSpace(s.sh("git -C fleet rev-parse --short HEAD"))
	s.sh("cd fleet; sed -i 's/- kube-scheduler$/&\\n    - --v=3/' base/kube-scheduler.yaml; git commit -q -a -m 'scheduler: say more'; git push -q origin HEAD:main")
	s.sh("perch sync --wait --config perch.yaml")
	s.answers("state.sock")
	says(t, s.tour(block("See where a node stands")), "the node is up to date with Git", "scheduler: say more", "Confirmed")
	says(t, s.tour(strings.ReplaceAll(block("Roll back"), "GOOD_COMMIT", goodCommit)), "and be held there until", "released: the node will follow Git again", "Confirmed: this node runs")
	says(t, s.tour(block("Hold a node")), "held: no new changes will start", "released: ", "held: changes that affect Pod kube-system/etcd", "released Pod kube-system/etcd")
	says(t, s.tour(block("Retry a revision")), "nothing was rolled back on this node", "Unchanged: this node runs")
	says(t, s.tour(block("Restart a Pod")), "restarted: the node is healthy")
	says(t, s.tour(block("Change the agent's configuration")), "perch.yaml: valid: node cp-1 follows")
	agent.says("reloaded the agent configuration", 1)
	agent.says("agent started", 2)
	s.answers("state.sock")
}
