package repocmd

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/nodeselect"
)

var agreementNodes = []string{"cp-1", "cp-2"}

// randomFleet describes a repository with the overlays etcd and kubernetes.
type randomFleet struct {
	// hostDir contains the host paths of the Pods.
	hostDir string
	// nodesByOverlay holds the nodes that each overlay selects.
	nodesByOverlay map[string][]string
	overrides      []nodeselect.Override

	// etcdVersions and dataDirs are node variables.
	etcdVersions, dataDirs map[string]string
	etcdName               string
	etcdFlags              []string

	serverVersion, clientVersion string
	serverFlags                  []string
	issuer                       string
	hasServer                    bool
	// clientSpec and clientContainer hold additional fields of the scheduler.
	clientSpec, clientContainer string
}

func newRandomFleet(t *testing.T, random *rand.Rand) *randomFleet {
	return &randomFleet{
		hostDir:        t.TempDir(),
		nodesByOverlay: map[string][]string{"etcd": agreementNodes, "kubernetes": agreementNodes},
		etcdVersions:   map[string]string{"cp-1": "3.6.11", "cp-2": pick(random, "3.6.5", "3.6.11")},
		dataDirs:       map[string]string{"cp-1": "data", "cp-2": "data"},
		etcdName:       "etcd",
		serverVersion:  "v1.36.3",
		clientVersion:  pick(random, "v1.35.4", "v1.36.3"),
		issuer:         "https://a.example.com",
		hasServer:      true,
	}
}

// fleetEdit is a kind of change to a repository.
type fleetEdit struct {
	// refusal is part of the guard and subject with which a node refuses the edit if it is the only one.
	refusal      string
	needsKubelet bool
	// prepare sets up the earlier commit. It may be nil.
	prepare func(*randomFleet)
	apply   func(*randomFleet, *rand.Rand)
}

func (e fleetEdit) isExpectedRefusal(o nodeselect.Override) bool {
	return strings.Contains(fmt.Sprintf("%s: %s", o.Guard, o.Of), e.refusal)
}

var fleetEdits = []fleetEdit{
	{refusal: "LastControlPlanePod: kube-system/etcd", apply: func(f *randomFleet, r *rand.Rand) {
		remaining := []string{pick(r, agreementNodes...)}
		f.nodesByOverlay = map[string][]string{"etcd": remaining, "kubernetes": remaining}
	}},
	{refusal: "used by kube-system/kube-apiserver", apply: func(f *randomFleet, r *rand.Rand) {
		f.nodesByOverlay["etcd"] = []string{pick(r, "cp-1", "cp-2", "cp-3")}
	}},
	{refusal: "LastControlPlanePod: kube-system/kube-apiserver", apply: func(f *randomFleet, _ *rand.Rand) { f.hasServer = false }},
	{refusal: "EtcdVersion", apply: func(f *randomFleet, r *rand.Rand) {
		f.etcdVersions[pick(r, agreementNodes...)] = pick(r, "3.5.21", "3.8.0")
	}},
	{refusal: "EtcdPatchVersion: kube-system/etcd 3.6.5 ->", prepare: func(f *randomFleet) { f.etcdVersions["cp-1"] = "3.6.5" },
		apply: func(f *randomFleet, _ *rand.Rand) {
			f.etcdVersions = map[string]string{"cp-1": "3.7.0", "cp-2": "3.7.0"}
		}},
	{refusal: "with --force-new-cluster", apply: func(f *randomFleet, r *rand.Rand) {
		f.etcdFlags = []string{pick(r, "--force-new-cluster", "--force-new-cluster=true")}
	}},
	{refusal: "with --force-new-cluster",
		prepare: func(f *randomFleet) { f.nodesByOverlay = map[string][]string{"etcd": {"cp-3"}, "kubernetes": {"cp-1"}} },
		apply: func(f *randomFleet, _ *rand.Rand) {
			f.nodesByOverlay["etcd"] = []string{"cp-2"}
			f.etcdFlags = []string{"--force-new-cluster"}
		}},
	{refusal: "with its data in", apply: func(f *randomFleet, r *rand.Rand) {
		f.dataDirs = map[string]string{"cp-1": "moved", "cp-2": "moved"}
		f.etcdName = pick(r, "etcd", "etcd-main")
		f.etcdVersions["cp-2"] = f.etcdVersions["cp-1"] // The subjects then differ only in the node name.
	}},
	{refusal: "with its WAL in", apply: func(f *randomFleet, r *rand.Rand) {
		f.etcdFlags = []string{pick(r, "--wal-dir=/data/wal", "--wal-dir=/tmp/wal")}
	}},
	{refusal: "APIServerVersion: kube-system/kube-apiserver 1.36.3 ->", apply: func(f *randomFleet, r *rand.Rand) {
		f.serverVersion = pick(r, "v1.34.1", "v1.38.0")
	}},
	{refusal: "VersionSkew: kube-system/kube-scheduler", apply: func(f *randomFleet, r *rand.Rand) {
		f.clientVersion = pick(r, "v1.34.1", "v1.37.2")
	}},
	{refusal: "KubeletVersionSkew: kubelet 1.33 with kube-system/kube-apiserver", needsKubelet: true, apply: func(f *randomFleet, _ *rand.Rand) {
		f.serverVersion = "v1.37.2"
		f.clientVersion = "v1.37.2"
	}},
	{refusal: "restartPolicy", needsKubelet: true, apply: func(f *randomFleet, _ *rand.Rand) { f.clientContainer = ", restartPolicy: Always" }},
	{refusal: "emulating 1.35", apply: func(f *randomFleet, _ *rand.Rand) { f.serverFlags = []string{"--emulated-version=1.35"} }},
	{refusal: "without --service-account-issuer", apply: func(f *randomFleet, _ *rand.Rand) { f.issuer = "https://b.example.com" }},
	{refusal: "without --encryption-provider-config",
		prepare: func(f *randomFleet) { f.serverFlags = []string{"--encryption-provider-config=/etc/encryption.yaml"} },
		apply:   func(f *randomFleet, _ *rand.Rand) { f.serverFlags = nil }},
	{refusal: "without --allow-privileged",
		prepare: func(f *randomFleet) { f.serverFlags = []string{"--allow-privileged=true"} },
		apply:   func(f *randomFleet, _ *rand.Rand) { f.serverFlags = nil }},
	{refusal: "with another flag inside --max-wals", apply: func(f *randomFleet, _ *rand.Rand) {
		f.etcdFlags = []string{"--max-wals=1 - --max-snapshots=1"}
	}},
	{refusal: "NodeAffinity: kube-system/kube-scheduler", apply: func(f *randomFleet, r *rand.Rand) {
		f.clientSpec = pick(r, `, nodeSelector: {node-role.kubernetes.io/control-plane: ""}`,
			", affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: "+
				"{nodeSelectorTerms: [{matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]}]}}}")
	}},
}

// commit writes the repository and returns the hash of the new commit.
func (f *randomFleet) commit(repo *gittest.Repo) string {
	file := "apiVersion: perch/v1alpha1\nkind: Fleet\nallowEmpty: true\noverlays:\n"
	for _, overlay := range []string{"etcd", "kubernetes"} {
		file += fmt.Sprintf("- {path: %s, nodeNames: [%s]}\n", overlay, strings.Join(f.nodesByOverlay[overlay], ", "))
	}
	file += "nodes:\n"
	for _, node := range agreementNodes {
		file += fmt.Sprintf("- {name: %s, vars: {etcd: %s, dir: %s}}\n", node, f.etcdVersions[node], f.dataDirs[node])
	}
	if len(f.overrides) > 0 {
		file += "overrides:\n"
	}
	for _, override := range f.overrides {
		file += fmt.Sprintf("- {guard: %s, of: %q}\n", override.Guard, override.Of)
	}
	repo.Write("perch.yaml", file)

	volume := fmt.Sprintf(`, volumes: [{name: data, hostPath: {path: "%s/${node.name}/${node.dir}"}}]`, f.hostDir)
	etcdFlags := slices.Concat([]string{"--data-dir=/data"}, f.etcdFlags)
	repo.Write("etcd/pods.yaml", formatPod(f.etcdName, "etcd", "${node.etcd}", etcdFlags, ", volumeMounts: [{name: data, mountPath: /data}]", volume))
	pods := formatPod("kube-scheduler", "kube-scheduler", f.clientVersion, nil, f.clientContainer, f.clientSpec)
	if f.hasServer {
		flags := slices.Concat([]string{"--etcd-servers=http://localhost:2379", "--service-account-issuer=" + f.issuer}, f.serverFlags)
		pods += formatPod("kube-apiserver", "kube-apiserver", f.serverVersion, flags, "", "")
	}
	repo.Write("kubernetes/pods.yaml", pods)
	repo.Write("etcd/kustomization.yaml", "resources: [pods.yaml]\n")
	repo.Write("kubernetes/kustomization.yaml", "resources: [pods.yaml]\n")
	repo.Git("add", "-A")
	repo.Git("commit", "-q", "--allow-empty", "-m", "Change the fleet")
	return repo.Head()
}

func formatPod(name, program, version string, flags []string, containerFields, specFields string) string {
	command := `"` + strings.Join(slices.Concat([]string{program}, flags), `", "`) + `"`
	return fmt.Sprintf("---\napiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\n"+
		"spec: {containers: [{name: main, image: \"registry.k8s.io/%s:%s\", command: [%s]%s}]%s}\n", name, program, version, command, containerFields, specFields)
}
