package review

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestEngine_ChecksOverlaysLikeNodes(t *testing.T) {
	for name, fleet := range map[string]string{
		"without an inventory":           "overlays: [{path: a, nodeNames: [cp-1]}]",
		"on a listed node":               "overlays: [{path: a, nodeNames: [cp-1]}]\nnodes: [{name: cp-1}]",
		"in an overlay that has no node": "allowEmpty: true\noverlays: [{path: a, nodeNames: [cp-2]}]\nnodes: [{name: cp-1}]",
	} {
		t.Run(name, func(t *testing.T) {
			before := newTree(fleet, newPod("etcd", "3.6.11"))
			tooNew := strings.Replace(newPod("web", "1"), "command:", "restartPolicy: Always, command:", 1)
			expectFinding(t, reviewFiles(t, Options{KubeletVersion: "v1.31"}, nil, newTree(fleet, tooNew)).Errors, "(kubelet v1.31)")
			expectFinding(t, reviewFiles(t, Options{}, before, newTree(fleet, newPod("etcd", "3.5.21"))).Refusals, "EtcdVersion")
			expectFinding(t, reviewFiles(t, Options{}, before, newTree(fleet, newPod("etcd", "3.7.0"))).Irreversible, "3.6 cannot start on it")
			expectFinding(t, reviewFiles(t, Options{}, nil, newTree(fleet, newPod("etcd", "latest"))).Warnings, "has no version tag")
			forced := newTree(fleet, newPod("etcd", "3.6.11", "--force-new-cluster"))
			expectFinding(t, reviewFiles(t, Options{}, fstest.MapFS{}, forced).Refusals, "with --force-new-cluster")
		})
	}
}

const oneNode = "overlays: [{path: a, nodeNames: [cp-*]}]\nnodes: [{name: cp-1}]"

func TestEngine_ChecksKubeletsOfOtherNodes(t *testing.T) {
	const override = "\noverrides: [{guard: VersionSkew, of: kube-apiserver 1.37 with kubelet 1.33 on another node}]"
	for name, c := range map[string]struct{ worker, fleet, flag, warning, overridden string }{
		"a skipped worker that falls too far behind causes a warning": {worker: "v1.33.9", warning: "kubelet 1.33 on node worker-1"},
		"three minor versions are supported":                          {worker: "v1.34.0"},
		"the emulated version counts":                                 {worker: "v1.33.9", flag: "--emulated-version=1.36"},
		"an override is reported instead":                             {worker: "v1.33.9", fleet: override, overridden: "suppresses"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "nodes.yaml")
			const item = "- {metadata: {name: %s}, status: {nodeInfo: {kubeletVersion: %s}}}\n"
			list := "apiVersion: v1\nkind: NodeList\nitems:\n" + fmt.Sprintf(item, "cp-1", "v1.36.3") + fmt.Sprintf(item, "worker-1", c.worker)
			if err := os.WriteFile(file, []byte(list), 0o600); err != nil {
				t.Fatal(err)
			}
			report := reviewFiles(t, Options{InventoryFile: file, OnlyNewAdvice: true},
				newTree(oneNode, newPod("kube-apiserver", "v1.36.3")), newTree(oneNode+c.fleet, newPod("kube-apiserver", "v1.37.2", c.flag)))
			expectFinding(t, report.Warnings, c.warning)
			expectFinding(t, report.Overridden, c.overridden)
			expectFinding(t, report.Refusals, "")
		})
	}
}

func TestEngine_ReportsIrreversibleSteps(t *testing.T) {
	server := func(version string, flags ...string) string { return newPod("kube-apiserver", version, flags...) }
	const emulation = "--emulated-version=1.36"
	for name, c := range map[string]struct{ before, after, want string }{
		"a minor version of etcd is irreversible": {newPod("etcd", "3.6.11"), newPod("etcd", "3.7.0"), "migrate their data"},
		"a patch of etcd is reversible":           {newPod("etcd", "3.6.11"), newPod("etcd", "3.6.12"), ""},
		"a direct upgrade is final":               {server("v1.36.3"), server("v1.37.2"), "1.37 is final"},
		"an emulated upgrade is reversible":       {server("v1.36.3"), server("v1.37.2", emulation), ""},
		"the end of emulation is final":           {server("v1.37.2", emulation), server("v1.37.2"), "1.37 is final"},
		"a new API server upgrades nothing":       {newPod("web", "1"), server("v1.37.2"), ""},
		"a higher minimum version is final":       {server("v1.37.2"), server("v1.37.2", "--min-compatibility-version=1.37"), "no older API server"},
		"the default minimum changes nothing":     {server("v1.37.2"), server("v1.37.2", "--min-compatibility-version=1.36"), ""},
		"encryption cannot simply be reverted":    {server("v1.37.2"), server("v1.37.2", "--encryption-provider-config=/e"), "encrypted data"},
	} {
		t.Run(name, func(t *testing.T) {
			expectFinding(t, reviewFiles(t, Options{}, newTree(oneNode, c.before), newTree(oneNode, c.after)).Irreversible, c.want)
		})
	}
}

func TestEngine_ReportsOverrides(t *testing.T) {
	const downgrade = oneNode + "\noverrides: [{guard: EtcdVersion, of: kube-system/etcd 3.7.0 -> 3.6.11}]"
	const quorum = oneNode + "\noverrides: [{guard: EtcdQuorum, of: 2 members for content 0123456789ab}]"
	for name, c := range map[string]struct{ before, after, version, want string }{
		"a new override suppresses a refusal":        {oneNode, downgrade, "3.6.11", "suppresses this refusal: EtcdVersion"},
		"a leftover override suppresses a refusal":   {downgrade, downgrade, "3.6.11", "suppresses this refusal: EtcdVersion"},
		"a leftover override has no effect":          {downgrade, downgrade, "3.7.1", ""},
		"a new override concerns the state of nodes": {oneNode, quorum, "3.7.1", `the new override {guard: EtcdQuorum, of: "2 members for content 0123456789ab"} may suppress a refusal by the rule TwoEtcdMembers`},
	} {
		t.Run(name, func(t *testing.T) {
			report := reviewFiles(t, Options{}, newTree(c.before, newPod("etcd", "3.7.0")), newTree(c.after, newPod("etcd", c.version)))
			expectFinding(t, report.Overridden, c.want)
			expectFinding(t, report.Refusals, "")
			if len(report.Overridden) > 1 {
				t.Errorf("the override is reported twice:\n%s", describeFindings(report.Overridden))
			}
		})
	}
}

func TestEngine_OnlyWarnsAboutLabelsThatKubeletsMaySet(t *testing.T) {
	for _, label := range []string{"zone", "topology.kubernetes.io/zone", "example.com/zone"} {
		pod := strings.Replace(newPod("web", "1"), "containers:", "nodeSelector: {"+label+": a}, containers:", 1)
		report := reviewFiles(t, Options{}, newTree(oneNode, newPod("web", "1")), newTree(oneNode, pod))
		expectFinding(t, report.Warnings, "unless their kubelet has the labels")
		expectFinding(t, report.Refusals, "")
	}
}

func TestEngine_WarnsAboutSharedEtcdIdentities(t *testing.T) {
	var sites []string
	for i := range maxEtcdMembers + 1 {
		sites = append(sites, fmt.Sprintf("etcd 192.0.2.%d x", i))
	}
	for name, c := range map[string]struct {
		// members holds the name, the address and the initial cluster of each member.
		members []string
		samples nodeselect.Vars
		want    string
	}{
		"distinct members are fine":              {members: []string{"a 192.0.2.1 x,y", "b 192.0.2.2 x,y"}},
		"two members share a name":               {members: []string{"a 192.0.2.1 x,y", "a 192.0.2.2 x,y"}, want: `have the name "a";`},
		"two members share a peer URL":           {members: []string{"a 192.0.2.1 x", "b 192.0.2.1 y"}, want: "have the peer URL https://192.0.2.1:2380;"},
		"separate clusters may reuse both":       {members: []string{"a 192.0.2.1 x,y", "a 192.0.2.1 v,w"}},
		"members on loopback have no peers":      {members: []string{"a 127.0.0.1 x", "a 127.0.0.1 x"}},
		"many single members are separate sites": {members: sites},
		"values that nodes resolve are unknown":  {members: []string{"$(NAME) $(IP) x", "$(NAME) $(IP) x"}},
		"sample values are not real":             {members: []string{"a 192.0.2.1 x", "b 192.0.2.1 y"}, samples: nodeselect.Vars{"ip": "192.0.2.1"}},
	} {
		t.Run(name, func(t *testing.T) {
			fleet := "overlays: [{path: a, nodeNames: [cp-*]}]\nnodes:\n"
			for i, member := range c.members {
				words := strings.Fields(member)
				fleet += fmt.Sprintf("- {name: cp-%d, vars: {member: %q, ip: %q, cluster: %q}}\n", i, words[0], words[1], words[2])
			}
			pod := newPod("etcd", "3.7.0", "--name=${node.member}", "--initial-advertise-peer-urls=https://${node.ip}:2380", "--initial-cluster=${node.cluster}")
			pod = strings.Replace(pod, "command:", "env: [{name: NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}, "+
				"{name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}], command:", 1)
			expectFinding(t, reviewFiles(t, Options{Samples: c.samples}, nil, newTree(fleet, pod)).Warnings, c.want)
		})
	}
}

func TestEngine_OmitsKnownAdvice(t *testing.T) {
	used := newTree(oneNode, newPod("web", "1"))
	unused := newTree("allowEmpty: true\n"+strings.Replace(oneNode, "cp-*", "other", 1), newPod("web", "1"))
	options := Options{OnlyNewAdvice: true}
	expectFinding(t, reviewFiles(t, options, used, unused).Warnings, "matches no node")
	expectFinding(t, reviewFiles(t, options, unused, unused).Warnings, "")
	expectFinding(t, reviewFiles(t, Options{}, unused, unused).Warnings, "matches no node")
}

func TestEngine_WarnsAboutUnknownNames(t *testing.T) {
	const group = "\nrollout: {groups: [{name: first, nodeSelector: {}}, {name: canary, nodeNames: [%s]}]}"
	const window = "\nwindows: [{nodeNames: [%s], schedule: '@daily', duration: 1h}]"
	const content = "{apiVersion: perch/v1alpha1, kind: Inventory, nodes: [{name: cp-1}, {name: cp-7}]}"
	inventory := filepath.Join(t.TempDir(), "nodes.yaml")
	if err := os.WriteFile(inventory, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ name, fleet, inventory, want string }{
		{name: "a mistyped name in a group", fleet: oneNode + fmt.Sprintf(group, "cp1"), want: "perch.yaml line 5: rollout.groups[1].nodeNames: names no node"},
		{name: "a mistyped name in a window", fleet: oneNode + fmt.Sprintf(window, "cp1"), want: "perch.yaml line 5: windows[0].nodeNames: names no node"},
		{name: "one listed name", fleet: oneNode + fmt.Sprintf(group+window, "cp-7, cp-1", "cp-1")},
		{name: "a pattern", fleet: oneNode + fmt.Sprintf(group, "cp1, edge-*")},
		{name: "a node of the inventory", fleet: oneNode + fmt.Sprintf(group, "cp-7"), inventory: inventory},
		{name: "no listed nodes", fleet: "overlays: [{path: a, nodeNames: [cp-*]}]\nnodes: []" + fmt.Sprintf(group, "cp1")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			report := reviewFiles(t, Options{InventoryFile: tt.inventory}, nil, newTree(tt.fleet, newPod("web", "1")))
			expectFinding(t, report.Errors, "")
			expectFinding(t, report.Warnings, tt.want)
		})
	}
}

func TestReport_ListsChangedFieldsOfTheFleetFile(t *testing.T) {
	const canary = oneNode + "\nrollout: {groups: [{name: canary, nodeNames: [cp-1], soak: 10m}]}"
	for _, tt := range []struct{ name, after, want string }{
		{name: "a comment and another spelling", after: strings.Replace(canary, "10m", "600s", 1) + " # ten minutes"},
		{name: "a soak", after: strings.Replace(canary, "10m", "0s", 1), want: "rollout"},
		{name: "no groups", after: oneNode, want: "rollout"},
		{name: "a window", after: canary + "\nwindows: [{nodeSelector: {}, schedule: '@daily', duration: 1h}]\nallowUrgent: true", want: "windows allowUrgent"},
		{name: "an overlay for unlisted nodes", after: strings.Replace(canary, "cp-*", "'*'", 1), want: "overlays"},
		{name: "an invalid file", after: canary + "\nunknown: true"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			pod := newPod("web", "1")
			changes := reviewFiles(t, Options{}, newTree(canary, pod), newTree(tt.after, pod)).DescribeChanges()
			if got := strings.Join(changes.FleetFile, " "); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestCompare_ChecksEachStepOfASeries(t *testing.T) {
	engine, err := NewEngine(Options{})
	if err != nil {
		t.Fatal(err)
	}
	var steps []*Fleet
	for _, version := range []string{"3.5.32", "3.6.11", "3.7.0"} {
		fleet, err := engine.Render(t.Context(), Revision{Files: newTree(oneNode, newPod("etcd", version))})
		if err != nil {
			t.Fatal(err)
		}
		steps = append(steps, fleet)
	}
	for pair, want := range map[[2]int]string{{0, 1}: "", {1, 2}: "", {0, 2}: "one minor version at a time"} {
		report, err := Compare(steps[pair[0]], steps[pair[1]])
		if err != nil {
			t.Fatal(err)
		}
		expectFinding(t, report.Refusals, want)
	}
}

// newTree returns a repository with the given fields in its fleet file, and one Pod in overlay a.
func newTree(fleet, pod string) fs.FS {
	return fstest.MapFS{
		"perch.yaml":           {Data: []byte("apiVersion: perch/v1alpha1\nkind: Fleet\n" + fleet + "\n")},
		"a/kustomization.yaml": {Data: []byte("resources: [pod.yaml]\n")},
		"a/pod.yaml":           {Data: []byte(pod)},
	}
}

func newPod(program, version string, flags ...string) string {
	command := program
	for _, flag := range flags {
		if flag != "" {
			command += fmt.Sprintf(", %q", flag)
		}
	}
	return fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %[1]s, namespace: kube-system}\n"+
		"spec: {containers: [{name: %[1]s, image: \"registry.k8s.io/%[1]s:%[2]s\", command: [%[3]s]}]}\n", program, version, command)
}

// reviewFiles checks after, and the change from before unless that is nil.
func reviewFiles(t *testing.T, o Options, before, after fs.FS) Report {
	t.Helper()
	engine, err := NewEngine(o)
	if err != nil {
		t.Fatal(err)
	}
	var earlier *Revision
	if before != nil {
		earlier = &Revision{Files: before}
	}
	report, err := engine.Review(t.Context(), earlier, Revision{Files: after})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// reviewSince checks the change from a revision to the working tree in dir.
func reviewSince(t *testing.T, dir, revision string, o Options) (Report, error) {
	t.Helper()
	before, after, err := OpenRevisions(dir, revision, WorkTree, false)
	if err != nil {
		t.Fatal(err)
	}
	engine, err := NewEngine(o)
	if err != nil {
		t.Fatal(err)
	}
	return engine.Review(t.Context(), &before, after)
}

// expectFinding fails unless a finding contains want or, if want is empty, unless there are no findings.
func expectFinding(t *testing.T, findings []Finding, want string) {
	t.Helper()
	if text := describeFindings(findings); !strings.Contains(text, want) || (want == "" && text != "") {
		t.Errorf("want %q, got:\n%s", want, text)
	}
}

func describeFindings(findings []Finding) (text string) {
	for _, finding := range findings {
		text += finding.String() + "\n"
	}
	return text
}

func TestEngine_RefusesToCutEtcdOff(t *testing.T) {
	const override = "\noverrides: [{guard: EtcdQuorum, of: kube-system/etcd client port 2379 -> 2479}]"
	member := func(address string) string {
		return newPod("etcd", "3.6.11", "--advertise-client-urls=https://192.0.2.21:2379", "--listen-client-urls=https://"+address)
	}
	for name, c := range map[string]struct{ fleet, address, refusal, warning string }{
		"a moved port is refused":              {fleet: oneNode, address: "192.0.2.21:2479", refusal: `{guard: EtcdClientPort, of: "kube-system/etcd client port 2379 -> 2479"}`},
		"the override allows it":               {fleet: oneNode + override, address: "192.0.2.21:2479"},
		"a moved address is a warning":         {fleet: oneNode, address: "192.0.2.31:2379", warning: "no longer listen on 192.0.2.21:2379"},
		"a port on unknown nodes is a warning": {fleet: "overlays: [{path: a, nodeNames: [cp-*]}]", address: "192.0.2.21:2479", warning: "2379 -> 2479"},
		"a wildcard passes":                    {fleet: oneNode, address: "0.0.0.0:2379"},
	} {
		t.Run(name, func(t *testing.T) {
			report := reviewFiles(t, Options{}, newTree(c.fleet, member("192.0.2.21:2379")), newTree(c.fleet, member(c.address)))
			expectFinding(t, report.Refusals, c.refusal)
			expectFinding(t, report.Warnings, c.warning)
		})
	}
}
