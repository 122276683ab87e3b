package repocmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/rollout"
)

var agreementSeeds = flag.Int("agreement.seeds", 2*len(fleetEdits), "number of random pairs of commits on which validate and the agent are compared")

// A failure is reproduced with -run 'TestValidate_AgreesWithAgents/seed_N$', and with -agreement.seeds above N.
func TestValidate_AgreesWithAgents(t *testing.T) {
	for seed := range *agreementSeeds {
		t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			// Every edit comes first for some seeds. For the lowest seeds it is the only one, and must be refused.
			first := fleetEdits[seed%len(fleetEdits)]
			isSingleEdit := seed < len(fleetEdits)
			fleet := newRandomFleet(t, random)
			if first.prepare != nil {
				first.prepare(fleet)
			}
			repo := gittest.New(t)
			base := fleet.commit(repo)
			args := []string{repo.Dir, "--since", base}
			kubelets := map[string]string{}
			if first.needsKubelet || random.IntN(2) == 0 {
				var kubeletArgs []string
				kubelets, kubeletArgs = chooseKubelets(t, random)
				args = append(args, kubeletArgs...)
			}
			agents := map[string]*agent.Agent{}
			for _, node := range agreementNodes {
				agents[node] = startAgent(t, repo, node, kubelets[node])
				if result := agents[node].Reconcile(t.Context(), agent.TriggerPoll); result.Err != nil {
					t.Fatalf("%s did not apply the first commit: %v", node, result.Err)
				}
			}

			first.apply(fleet, random)
			for !isSingleEdit && random.IntN(4) > 0 {
				pick(random, fleetEdits...).apply(fleet, random)
			}
			fleet.commit(repo)
			refusals := compareRefusals(t, repo, args, agents)
			if isSingleEdit && !slices.ContainsFunc(refusals, first.isExpectedRefusal) {
				t.Fatalf("no node refused with %q, so the edit does not test its guard: %v", first.refusal, refusals)
			}
			if isSingleEdit || len(refusals) == 0 {
				return
			}

			fleet.overrides = slices.DeleteFunc(refusals, func(nodeselect.Override) bool { return random.IntN(3) == 0 })
			fleet.commit(repo)
			compareRefusals(t, repo, args, agents)
		})
	}
}

// compareRefusals fails unless validate predicts the refusals of each agent, and returns all of them.
func compareRefusals(t *testing.T, repo *gittest.Repo, args []string, agents map[string]*agent.Agent) (all []nodeselect.Override) {
	t.Helper()
	predicted := predictRefusals(t, args)
	for _, node := range agreementNodes {
		actual := map[nodeselect.Override]bool{}
		err := agents[node].Reconcile(t.Context(), agent.TriggerPoll).Err
		refusal, isRefusal := errors.AsType[*guard.Error](err)
		switch {
		case isRefusal:
			for _, objection := range refusal.Objections {
				override := objection.Override()
				actual[override] = true
				if !slices.Contains(all, override) {
					all = append(all, override)
				}
			}
		case err != nil && !strings.Contains(err.Error(), "for etcd's data"): // After the guards, a node inspects its disk.
			t.Fatalf("%s: %v", node, err)
		}
		if !maps.Equal(predicted[node], actual) {
			t.Fatalf("%s: validate %v predicts\n%v\nbut the agent refuses\n%v\n%s", node, args, predicted[node], actual, repo.Git("diff", args[2], "HEAD"))
		}
	}
	return all
}

var overridePattern = regexp.MustCompile(`\{guard: (\w+), of: (".*")\}$`)

// predictRefusals runs perch validate, and returns the overrides that it prints for each node.
func predictRefusals(t *testing.T, args []string) map[string]map[nodeselect.Override]bool {
	t.Helper()
	var out bytes.Buffer
	cmd := NewValidate(&cli.Options{})
	cmd.SilenceUsage = true
	cmd.SetOut(&out)
	cmd.SetErr(io.Discard)
	cmd.SetArgs(append([]string{"-o", "json"}, args...))
	err := cmd.ExecuteContext(t.Context())
	var result FleetValidation
	if json.Unmarshal(out.Bytes(), &result) != nil || (err == nil && len(result.Refusals) > 0) {
		t.Fatalf("validate returned %v:\n%s", err, &out)
	}
	byNode := map[string]map[nodeselect.Override]bool{}
	for _, refusal := range result.Refusals {
		match := overridePattern.FindStringSubmatch(refusal.Message)
		if match == nil {
			t.Fatalf("the refusal has no override: %s", refusal.Message)
		}
		of, err := strconv.Unquote(match[2])
		if err != nil {
			t.Fatal(err)
		}
		for _, node := range refusal.Nodes {
			if byNode[node] == nil {
				byNode[node] = map[nodeselect.Override]bool{}
			}
			byNode[node][nodeselect.Override{Guard: nodeselect.Guard(match[1]), Of: of}] = true
		}
	}
	return byNode
}

// versionedNode is a node without health checks whose kubelet has a known version.
type versionedNode struct {
	rollout.UncheckedNode
	version string
}

func (n versionedNode) KubeletVersion(context.Context) (string, error) { return n.version, nil }

// startAgent assembles an agent that uses nothing but the repository and a temporary directory.
func startAgent(t *testing.T, repo *gittest.Repo, name, kubeletVersion string) *agent.Agent {
	t.Helper()
	dir := t.TempDir()
	manifests := filepath.Join(dir, "manifests")
	if err := os.Mkdir(manifests, 0o755); err != nil {
		t.Fatal(err)
	}
	file := writeTempFile(t, fmt.Sprintf(`{apiVersion: perch/v1alpha1, kind: AgentConfiguration, source: {url: %q}, node: {name: %s},
  kubelet: {staticPodPath: %q, restart: []}, runtime: {pullImages: false}, health: {mode: none}, etcd: {mode: none, allowBootstrap: true},
  kubernetes: {coordination: none}, state: {dir: %q, volumes: %q}}`, repo.Dir, name, manifests, dir+"/state", dir+"/volumes"))
	c, err := config.Check(file, nil) // Unlike Load, this ignores any kubelet on this machine.
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	adjust := func(r *rollout.Dependencies, _ *agent.Dependencies) { r.Node = versionedNode{version: kubeletVersion} }
	node, err := assembly.Assemble(c, assembly.Options{Log: log, Dependencies: assembly.Dependencies{Adjust: adjust}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	return node.Agent
}

// chooseKubelets returns the kubelet version of each node, and the arguments that tell validate about them.
func chooseKubelets(t *testing.T, random *rand.Rand) (versions map[string]string, args []string) {
	versions = map[string]string{"cp-1": "v1.33.5", "cp-2": "v1.33.5"}
	if random.IntN(3) == 0 {
		return versions, []string{"--kubelet", "v1.33.5"}
	}
	versions[pick(random, agreementNodes...)] = pick(random, "v1.34.1", "v1.35.0", "v1.36.3")
	list := "apiVersion: v1\nkind: NodeList\nitems:\n"
	for _, node := range agreementNodes {
		list += fmt.Sprintf("- {metadata: {name: %s}, status: {nodeInfo: {kubeletVersion: %s}}}\n", node, versions[node])
	}
	return versions, []string{"--nodes", writeTempFile(t, list)}
}

func writeTempFile(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file.yaml")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }
