// Package repository checks the repository itself: the order of imports, and that the manual agrees with the code.
package repository

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const module = "github.com/perch-gitops/perch/"

// floor is how high a package lies. A package may import only packages of lower floors, and those named as helpers.
var floor = map[string]int{
	"cmd/perch":                              17,
	"cmd/perch/internal/cli/setupcmd":        16,
	"cmd/perch/internal/node/setup":          15,
	"cmd/perch/internal/node/checks":         14,
	"cmd/perch/internal/node/systemd":        12,
	"cmd/perch/internal/node/join":           13,
	"cmd/perch/internal/node/renewal":        3,
	"cmd/perch/internal/daemon/commitstatus": 11,
	"examples":                               16,
	"cmd/perch/internal/simulator":           15,
	"cmd/perch/internal/cli/nodecmd":         15,
	"cmd/perch/internal/cli/fleetcmd":        14,
	"cmd/perch/internal/cli/repocmd":         14,
	"cmd/perch/internal/cli/configcmd":       14,
	"cmd/perch/internal/cli/golden":          13,
	"cmd/perch/internal/daemon/assembly":     13,
	"cmd/perch/internal/cli":                 12,
	"cmd/perch/internal/config":              11,
	"cmd/perch/internal/agentsettings":       10,
	"cmd/perch/internal/pitfalls":            3,
	"cmd/perch/internal/explain":             3,
	"cmd/perch/internal/credentials":         0,
	"cmd/perch/internal/cli/terminal":        0,
	"sync/agent":                             9,
	"sync/rollout":                           8,
	"sync/rollout/pulls":                     7,
	"sync/rollout/clusterchecks":             7,
	"sync/rollout/standins":                  6,
	"sync/rollout/etcddata":                  6,
	"sync/rollout/upgraderepair":             6,
	"sync/rollout/mounts":                    5,
	"sync/rollout/edits":                     4,
	"sync/rollout/ledger":                    4,
	"sync/rollout/safeguard":                 3,
	"sync/rollout/manifestset":               3,
	"sync/rollout/podyaml":                   2,
	"sync/rehearsal":                         5,
	"sync/keysurvey":                         4,
	"cmd/perch/internal/node/operator":       4,
	"sync/temppod":                           3,
	"sync/backup/drill":                      4,
	"sync/etcd/monitor":                      4,
	"cmd/perch/internal/node/restore":        14,
	"cmd/perch/internal/node/maintenance":    14,
	"sync/backup":                            5,
	"sync/backup/archive":                    0,
	"sync/backup/store":                      0,
	"cmd/perch/internal/cli/etcdcmd":         16,
	"sync/stopgate":                          5,
	"sync/peers":                             4,
	"sync/status":                            3,
	"sync/route":                             3,
	"sync/clusterdir":                        2,
	"sync/manifestdir":                       2,
	"sync/state":                             2,
	"sync/lifecycle":                         0,
	"sync/health":                            2,
	"sync/images":                            2,
	"sync/guard":                             2,
	"sync/certificates":                      2,
	"sync/volumes":                           2,
	"sync/etcd":                              3,
	"sync/health/probe":                      1,
	"sync/kubelet":                           1,
	"sync/standin":                           1,
	"render":                                 1,
	"gitsrc":                                 1,
	"nodeselect":                             0,
	"render/podcheck":                        0,
	"render/configmap":                       0,
	"nodeselect/window":                      -1,
	"gitsrc/signature":                       0,
	"gitsrc/pack":                            0,
	"gitsrc/access":                          -1,
	"gitsrc/remote":                          0,
	"gitsrc/limit":                           -1,
	"internal/secretfile":                    -2,
	"internal/strictyaml":                    -3,
	"internal/sops":                          -1,
	"internal/controlplane":                  -1,
	"examples/cluster":                       -1,
	"packaging":                              -1,
	"internal/shell":                         -1,
	"internal/headroom":                      -1,
	"internal/keyring":                       0,
	"internal/kubeapi":                       0,
	"internal/kubeconfig":                    -2,
	"internal/durable":                       -1,
	"internal/selinux":                       -3,
	"internal/sanitize":                      -4,
	"internal/textfile":                      -4,
	"internal/lists":                         -3,
	"internal/localnet":                      -3,
	"internal/paths":                         -3,
	"internal/required":                      -3,
	"internal/faults":                        -3,
	"internal/wait":                          -2,
	"internal/testing/gittest":               -1,
	"internal/testing/kubelettest":           -1,
	"internal/testing/agenttest":             -1,
	"internal/testing/manual":                -1,
	"internal/testing/certtest":              -2,
	"internal/testing/testutil":              -2,
	"internal/testing/fakes":                 4,
	"cmd/perch/internal/daemon/metrics":      9,
	"cmd/perch/internal/daemon/webhook":      3,
	"cmd/perch/internal/daemon/api":          9,
	"sync/control":                           3,
	"internal/httpserver":                    -1,
	"cmd/perch/internal/repo/edit":           8,
	"cmd/perch/internal/repo/nodesource":     9,
	"cmd/perch/internal/repo/scaffold":       9,
	"cmd/perch/internal/daemon/monitor":      3,
	"sync/fleet/apiclient":                   0,
	"sync/fleet/enroll":                      11,
	"sync/fleet/rule":                        2,
	"sync/fleet":                             9,
	"cmd/perch/internal/daemon/notify":       9,
	"cmd/perch/internal/dashboard/fleetview": 11,
	"cmd/perch/internal/dashboard/fleetpage": 3,
	"cmd/perch/internal/repo/container":      0,
	"cmd/perch/internal/repo/inventory":      9,
	"cmd/perch/internal/repo/review":         11,
	"cmd/perch/internal/repo/upgrade":        12,
	"cmd/perch/internal/repo/encryption":     13,
}

type listed struct {
	ImportPath string
	Imports    []string
	Deps       []string
}

func list(t *testing.T) []listed {
	t.Helper()
	out := testutil.In(t, "../../..").Query("go", "list", "-deps", "-json=ImportPath,Imports,Deps", "./...").Want(0)
	var packages []listed
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var p listed
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(p.ImportPath, module) {
			packages = append(packages, p)
		}
	}
	return packages
}

func TestImportsPointDownOnly(t *testing.T) {
	packages := list(t)
	if len(packages) != len(floor) {
		t.Errorf("%d packages, the plan has %d", len(packages), len(floor))
	}
	for _, p := range packages {
		importer := strings.TrimPrefix(p.ImportPath, module)
		height, known := floor[importer]
		if !known {
			t.Errorf("%s is not in the plan", importer)
		}
		for _, imported := range p.Imports {
			below, ours := strings.CutPrefix(imported, module)
			if ours && floor[below] >= height {
				t.Errorf("%s imports %s, which is not below it", importer, below)
			}
		}
	}
}

// The kubelet's internals are unsupported as a library: two packages may need mending when they change, one for its rules and
// one for how it finds a registry's credentials.
func TestOnlyTwoPackagesKnowTheKubeletsInternals(t *testing.T) {
	knows := []string{module + "render/podcheck", module + "sync/images"}
	for _, p := range list(t) {
		for _, imported := range p.Imports {
			if strings.HasPrefix(imported, "k8s.io/kubernetes/") && !slices.Contains(knows, p.ImportPath) {
				t.Errorf("%s imports %s", p.ImportPath, imported)
			}
		}
	}
}

// What brings the API server up cannot wait for it. So one package speaks to it, and but for the command that wires it to the rest, and
// what shows a fleet to operators, nothing has it among its dependencies, however far away. client-go's features are gates that the
// kubelet's validation asks.
func TestNothingNeedsAnAPIClient(t *testing.T) {
	const client, gates, speaks = "k8s.io/client-go/", "k8s.io/client-go/features", module + "sync/fleet/apiclient"
	within := module + "cmd/perch"
	shows := []string{within, within + "/internal/daemon/assembly", within + "/internal/cli/nodecmd", within + "/internal/cli/fleetcmd", within + "/internal/dashboard/fleetview"}
	shows = append(shows, within+"/internal/node/checks", within+"/internal/node/setup", within+"/internal/cli/setupcmd", within+"/internal/daemon/commitstatus")
	// A restore releases stale rollout slots after it has brought the API server up.
	shows = append(shows, within+"/internal/node/restore", within+"/internal/cli/etcdcmd")
	shows = append(shows, within+"/internal/node/maintenance") // It deletes the Node of a dead member.
	shows = append(shows, module+"sync/fleet", module+"sync/fleet/enroll")
	found := false
	for _, p := range list(t) {
		for _, imported := range p.Imports {
			if strings.HasPrefix(imported, client) && p.ImportPath != speaks {
				t.Errorf("%s imports %s", p.ImportPath, imported)
			}
		}
		for _, dependency := range p.Deps {
			if dependency != speaks && (!strings.HasPrefix(dependency, client) || dependency == gates) {
				continue
			}
			found = true
			if p.ImportPath != speaks && !slices.Contains(shows, p.ImportPath) {
				t.Errorf("%s depends on %s", p.ImportPath, dependency)
			}
		}
	}
	if !found {
		t.Errorf("nothing depends on %s: is it still what speaks to the API server?", speaks)
	}
}

func TestDaemon_ImportsNothingFromTheCLI(t *testing.T) {
	const daemon, cli = module + "cmd/perch/internal/daemon/", module + "cmd/perch/internal/cli"
	checked := 0
	for _, p := range list(t) {
		if !strings.HasPrefix(p.ImportPath, daemon) {
			continue
		}
		checked++
		// Only direct imports of cobra count, because Kubernetes libraries depend on it.
		if slices.Contains(p.Imports, "github.com/spf13/cobra") {
			t.Errorf("%s imports cobra", p.ImportPath)
		}
		for _, dependency := range p.Deps {
			if dependency == cli || strings.HasPrefix(dependency, cli+"/") {
				t.Errorf("%s depends on %s", p.ImportPath, dependency)
			}
		}
	}
	if checked == 0 {
		t.Errorf("no packages found in %s", daemon)
	}
}

func TestNodeAndRepo_ImportNothingFromTheCLI(t *testing.T) {
	const internal = module + "cmd/perch/internal/"
	for _, p := range list(t) {
		if !strings.HasPrefix(p.ImportPath, internal+"node/") && !strings.HasPrefix(p.ImportPath, internal+"repo/") {
			continue
		}
		for _, dependency := range p.Deps {
			if strings.HasPrefix(dependency+"/", internal+"cli/") {
				t.Errorf("%s depends on %s", p.ImportPath, dependency)
			}
		}
	}
}
