package guard

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// Users copy overrides into their fleet files, so a line of this file never changes. A new rule only adds lines.
const pinnedOverridesFile = "testdata/overrides.txt"

// badChange is a change that breaks one rule.
type badChange struct {
	name       string
	objections []Objection
}

func TestError_PrintsThePinnedOverrides(t *testing.T) {
	var got []string
	for _, change := range listBadChanges(t) {
		if len(change.objections) != 1 {
			t.Errorf("%s: got %q, want one objection", change.name, change.objections)
			continue
		}
		got = append(got, change.name+": "+describeOverrides(change.objections[0]))
	}
	for _, override := range []nodeselect.Override{
		Rehearsal.OverrideFor(contentID),
		RehearsalCheck.OverrideFor(contentID, "new-pods"),
		ControlPlaneEndpoint.OverrideFor(contentID),
		AgentAccess.OverrideFor(contentID),
		EncryptionKeyOfRollback.Override(),
	} {
		got = append(got, fmt.Sprintf("outside a guard's refusal: %s: %s", findRule(override.Guard).Code(), override.Of))
	}
	pinned, err := os.ReadFile(pinnedOverridesFile)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(strings.TrimSpace(string(pinned)), "\n")
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("this override has changed, which breaks the fleet files that have it:\n%s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("if this override is new, add it to %s:\n%s", pinnedOverridesFile, line)
		}
	}
}

// describeOverrides returns the override of an objection under its alias, if it has one, and the other subject that lifts it.
func describeOverrides(objection Objection) string {
	text := "none"
	for _, override := range (&Error{Objections: []Objection{objection}, ContentID: contentID}).suggestedOverrides() {
		text = objection.Rule.Code() + ": " + strings.Replace(override.Of, objection.Of, describeAliasSubject(objection), 1)
	}
	if other := cmp.Or(objection.FormerOf, objection.CoveredBy.Of); other != "" && !objection.Rule.OutlastsUpgrades {
		text += " (formerly " + other + ")"
	}
	return text
}

func describeAliasSubject(objection Objection) string {
	if objection.Rule.OutlastsUpgrades {
		return objection.FormerOf
	}
	return objection.Of
}

func listBadChanges(t *testing.T) []badChange {
	t.Helper()
	return slices.Concat(listBadVersions(t), listBadClusterVersions(), listBadFlags(t), listBadPods(t), listBadEtcdChanges(t),
		listBadKMSChanges(t), listBadSettings(t), listBadStates())
}

func listBadVersions(t *testing.T) []badChange {
	t.Helper()
	replace := func(before, after string) []Objection {
		return Check(Change{Before: node(t, before), After: node(t, after)})
	}
	server := func(tag, flags string) render.Manifests {
		return render.Manifests{podWithFlags(t, "api", apiServer, tag, flags)}
	}
	const (
		emulate136 = "--emulated-version=1.36"
		minimum137 = "--min-compatibility-version=1.37"
	)
	experimental := render.Manifests{podWithFlags(t, "etcd", etcd, "3.7.3-0", "--experimental-b=1 --experimental-a=1")}
	client := podWithFlags(t, "scheduler", scheduler, "v1.37.2", "")
	return []badChange{
		{"etcd is downgraded", replace("etcd=etcd:3.7.3-0", "etcd=etcd:3.6.16-0")},
		{"etcd is downgraded and renamed", replace("etcd=etcd:3.7.3", "main(etcd)=etcd:3.6.16")},
		{"etcd is upgraded from an old patch", replace("etcd=etcd:3.5.21-0", "etcd=etcd:3.6.16-0")},
		{"etcd keeps experimental flags", Check(Change{Before: node(t, "etcd=etcd:3.6.16"), After: experimental})},
		{"the API server skips a version", replace("kube-apiserver=a:v1.35.1", "kube-apiserver=a:v1.37.2")},
		{"a renamed API server skips a version", replace("kube-apiserver=a:v1.35.1", "api(kube-apiserver)=a:v1.37.2")},
		{"a final upgrade is reverted", Check(Change{Before: server("v1.37.2", ""), After: server("v1.37.2", emulate136)})},
		{"the scheduler is too new", replace("", "kube-apiserver=a:v1.37.2 kube-scheduler=s:v1.38.0")},
		{"the scheduler does not emulate", Check(Change{After: append(server("v1.37.2", emulate136), client)})},
		{"the kubelet is too new", Check(Change{After: server("v1.37.2", ""), KubeletVersion: "v1.38.4"})},
		{"a second downgrade", Check(Change{Before: server("v1.36.5", ""), After: server("v1.35.1", ""), HighestVersion: "1.37"})},
		{"a downgrade below the minimum", Check(Change{Before: server("v1.37.2", minimum137), After: server("v1.36.5", "")})},
		{"an upgrade raises the minimum", Check(Change{Before: server("v1.36.5", ""), After: server("v1.37.2", minimum137)})},
		{"the minimum is out of range", Check(Change{After: server("v1.37.2", emulate136+" "+minimum137)})},
		{"a flag needs emulation", Check(Change{After: server("v1.37.2", "--emulation-forward-compatible=true")})},
	}
}

func listBadClusterVersions() []badChange {
	finalized := ClusterNode{Name: "cp-2", Published: &NodeVersions{Running: Versions{APIServer: "1.37"}}}
	return []badChange{
		{"another node has a newer kubelet", CheckCluster(ClusterChange{
			After:  Versions{APIServer: "1.36"},
			Others: []ClusterNode{{Name: "worker-1", IsReady: true, KubeletVersion: "v1.37.2"}},
		}).Delays},
		{"another node has finalized the upgrade", CheckDowngrade(ClusterChange{
			Before: Versions{APIServer: "1.36", Binary: "1.37"},
			After:  Versions{APIServer: "1.36", Binary: "1.36"},
			Others: []ClusterNode{finalized},
		})},
	}
}

func listBadFlags(t *testing.T) []badChange {
	t.Helper()
	replace := func(before, after string) []Objection {
		return Check(Change{Before: apiServerWithFlags(t, before), After: apiServerWithFlags(t, after)})
	}
	readOnlyLog := apiServerWithFlags(t, "--audit-log-path=/pki/audit.log")
	readOnlyLog[0].Pod.Spec.Containers[0].VolumeMounts[0].ReadOnly = true
	missingKey := apiServerWithFlags(t, "--etcd-cafile=/pki/missing.crt")
	missingKey[0].Volumes = []configmap.Directory{{}}
	missingKey[0].Pod.Spec.Volumes[0].HostPath.Path = missingKey[0].Volumes[0].Path()
	return []badChange{
		{"an issuer is dropped", replace("--service-account-issuer=a", "")},
		{"an audience is dropped", replace("--api-audiences=a,b", "--api-audiences=b")},
		{"a token key is dropped", replace("--service-account-key-file=/pki/a.pub", "")},
		{"encryption is dropped", replace("--encryption-provider-config=/pki/e.yaml", "")},
		{"the etcd prefix changes", replace("", "--etcd-prefix=/other")},
		{"a resource moves to another etcd", replace("--etcd-servers=https://a:1",
			"--etcd-servers=https://a:1 --etcd-servers-overrides=/pods#https://b:1")},
		{"the audit log is read-only", Check(Change{After: readOnlyLog})},
		{"a ConfigMap lacks a file", Check(Change{After: missingKey})},
	}
}

func listBadPods(t *testing.T) []badChange {
	t.Helper()
	add := func(c Change, spec string) []Objection {
		c.After = withSpec(t, "i:1", spec)
		return Check(c)
	}
	remove := func(before, after string) []Objection {
		return Check(Change{Before: node(t, before), After: node(t, after)})
	}
	standIn := withSpec(t, "i:1", "")
	standIn[0].Pod.Annotations = map[string]string{"perch/stands-in-for": "app=web"}
	missingPath := apiServerWithFlags(t, "")
	missingPath[0].Pod.Spec.Volumes[0].HostPath.Type = new(corev1.HostPathDirectory)
	foreignAddress := onHostNetwork(podWithFlags(t, "api", apiServer, "v1.37.2", "--bind-address=192.0.2.1"))
	balancer := withSpec(t, "i:1", `"hostname": "api.example.com", `)
	probed := func(flags string, port int) render.Manifest {
		probe := fmt.Sprintf("livenessProbe: {httpGet: {host: 127.0.0.1, port: %d}}, volumeMounts:", port)
		m := podWithFlags(t, "api", apiServer, "v1.37.2", flags)
		m, err := render.Parse(m.File, []byte(strings.Replace(string(m.Data), "volumeMounts:", probe, 1)))
		if err != nil {
			t.Fatal(err)
		}
		return onHostNetwork(m)
	}
	proxy := onHostNetwork(withSpec(t, "i:1", "")[0])
	return []badChange{
		{"the kubelet lacks a field", add(Change{KubeletVersion: "v1.35.4"}, `"volumes": [{"name": "v", "emptyDir": {"mode": 448}}], `)},
		{"a node selector needs the API", add(Change{Node: Node{Name: "cp-1"}}, `"nodeSelector": {"gpu": "yes"}, `)},
		{"a stand-in beside a staticPodURL", Check(Change{After: standIn, Node: Node{HasStaticPodURL: true}})},
		{"a command starts with a flag", Check(Change{After: withInitContainer(t, "i:1", `"command": ["-v"]`)})},
		{"a host path is missing", CheckHost(t.Context(), Change{After: missingPath}, emptyHost{})},
		{"the node lacks an address", CheckHost(t.Context(), Change{After: render.Manifests{foreignAddress}}, emptyHost{})},
		{"a port moves without its probe", Check(Change{
			Before: render.Manifests{probed("", 6443)},
			After:  render.Manifests{probed("--secure-port=7443", 6443)},
		})},
		{"a probe moves to a closed port", CheckConnections(t.Context(), Change{
			Before: render.Manifests{probed("", 6443), proxy},
			After:  render.Manifests{probed("", 7443), proxy},
		}, emptyHost{}, false)},
		{"the control plane is removed", remove("etcd=etcd:3.6.16 kube-apiserver=a:v1.37.2", "")},
		{"the scheduler is removed", remove("kube-apiserver=a:v1.37.2 kube-scheduler=s:v1.37.2", "kube-apiserver=a:v1.37.2")},
		{"the endpoint is dropped", CheckEndpointAddress(balancer, nil, "api.example.com", nil)},
	}
}

func listBadEtcdChanges(t *testing.T) []badChange {
	t.Helper()
	member := func(flags string) render.Manifests {
		return render.Manifests{onHostNetwork(podWithFlags(t, "etcd", etcd, "3.6.16", flags))}
	}
	client := func(url string) render.Manifests {
		return render.Manifests{onHostNetwork(podWithFlags(t, "api", apiServer, "v1.37.2", "--etcd-servers="+url))}
	}
	moveClients := func(url string) (objections []Objection) {
		before := member("--listen-client-urls=https://10.0.0.1:2379 --advertise-client-urls=https://10.0.0.1:2379")
		for _, cutoff := range FindEtcdCutoffs(Change{Before: before, After: member("--listen-client-urls=" + url)}) {
			objections = append(objections, cutoff.Objection)
		}
		return objections
	}
	movePeers := func(url string) (objections []Objection) {
		before := member("--listen-peer-urls=https://10.0.0.1:2380")
		for _, cutoff := range FindPeerCutoffs(Change{Before: before, After: member("--listen-peer-urls=" + url)}) {
			objections = append(objections, cutoff.Objection)
		}
		return objections
	}
	local := client("http://localhost:2379")
	readOnly := member("--data-dir=/pki")
	readOnly[0].Pod.Spec.Containers[0].VolumeMounts[0].ReadOnly = true
	return []badChange{
		{"etcd is removed while in use", Check(Change{Before: slices.Concat(member(""), local), After: local})},
		{"etcd forces a new cluster", Check(Change{After: member("--force-new-cluster")})},
		{"etcd's data moves", Check(Change{Before: member("--data-dir=/pki/a"), After: member("--data-dir=/pki/b")})},
		{"etcd's data is read-only", Check(Change{After: readOnly})},
		{"etcd's client port moves", moveClients("http://10.0.0.1:3379")},
		{"etcd's client address moves", moveClients("https://10.0.0.2:2379")},
		{"etcd's peer port moves", movePeers("https://10.0.0.1:3380")},
		{"etcd's peer address moves", movePeers("https://10.0.0.2:2380")},
		{"the API server names another local port", Check(Change{
			Before: slices.Concat(member(""), local),
			After:  slices.Concat(member(""), client("http://localhost:3379")),
		})},
		{"the new etcd servers are down", CheckConnections(t.Context(), Change{
			Before: local,
			After:  client("https://192.0.2.1:2379"),
		}, emptyHost{}, true)},
	}
}

func listBadKMSChanges(t *testing.T) []badChange {
	t.Helper()
	const config = `{"kind": "EncryptionConfiguration", "resources": [{"resources": ["secrets"], ` +
		`"providers": [{"kms": {"name": "a", "endpoint": "unix:///pki/kms.sock"}}]}]}`
	read := func(_ render.Manifest, _ corev1.Container, file string) ([]byte, error) {
		if file != "/pki/e.yaml" {
			return nil, fs.ErrNotExist
		}
		return []byte(config), nil
	}
	server := apiServerWithFlags(t, "--encryption-provider-config=/pki/e.yaml")
	withPlugin := func(flags string) render.Manifests {
		return append(slices.Clone(server), podWithFlags(t, "kms", "plugin", "1", flags))
	}
	return []badChange{
		{"a KMS plugin gets another key", Check(Change{Before: withPlugin("--key=a"), After: withPlugin("--key=b"), ReadFile: read})},
		{"a KMS socket is missing", CheckKMSSockets(Change{Before: apiServerWithFlags(t, ""), After: server, ReadFile: read}, emptyHost{})},
	}
}

func listBadSettings(t *testing.T) (changes []badChange) {
	t.Helper()
	for _, c := range listHarmfulCommits(t) {
		changes = append(changes, badChange{c.name, CheckHarm(Change{Before: c.before, After: c.harmful})})
	}
	issuers := Change{Before: serverWithIssuers(t, "a"), After: serverWithIssuers(t, "b a")}
	return append(changes, badChange{"a new issuer comes first", CheckFirstIssuer(issuers, func() [][]string { return [][]string{{"a"}} })})
}

// listBadStates returns the objections that other packages raise. Their own tests pin the values in the subjects.
func listBadStates() []badChange {
	raise := func(rule *Rule, values ...any) []Objection { return []Objection{rule.Object("reason", values...)} }
	return []badChange{
		{"the kubelet is initializing", raise(KubeletNotReady)},
		{"the kubelet does not respond", raise(KubeletUnreachable)},
		{"another file defines the Pod", raise(DuplicatePod, "etcd.yaml.bak")},
		{"another file has the port", raise(HostPortConflict, "a\xff.yaml")},
		{"the staticPodURL defines the Pod", raise(StaticPodURLConflict, "kube-system/web")},
		{"another member is down", raise(EtcdHealth)},
		{"etcd has two members", raise(TwoEtcdMembers)},
		{"etcd is full", raise(EtcdNoSpace)},
		{"another member has an old patch", raise(EtcdMemberPatchVersion, "3.6.11")},
		{"etcd would start a second cluster", raise(NewEtcdCluster, "kube-system/etcd")},
		{"a fix lacks a key", raise(EncryptionKeyOfFix)},
		{"a rollback lacks a key", raise(EncryptionKeyOfRollback)},
	}
}

func onHostNetwork(m render.Manifest) render.Manifest {
	m.Pod.Spec.HostNetwork = true
	return m
}

// emptyHost is a machine with no files, no servers, and only its loopback address.
type emptyHost struct{}

func (emptyHost) InspectPath(path string) PathInfo {
	return PathInfo{Kind: PathMissing, Resolved: path}
}

func (emptyHost) LacksAddress(_ context.Context, host string) bool { return host != "127.0.0.1" }

func (emptyHost) Connect(context.Context, controlplane.Endpoint) Connection { return ConnectionFailed }

func (emptyHost) IsSocketAbandoned(string) bool { return true }
