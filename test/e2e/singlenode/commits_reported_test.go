//go:build e2e

package singlenode

import (
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestCommits_ReportedMistakesAndDeliberateChanges(t *testing.T) {
	r, b := newCommitBench(t, "reported")
	checkMistakes(t, b.playMistakes(r, reportedMistakes))
	checkGoodCommits(t, b.playGoodCommits(r, deliberateCommits))
}

// reportedMistakes come from the public bug reports of Kubernetes and its installers.
var reportedMistakes = []benchCommit{
	{
		name: "a bind address without the probes", want: nodeRefuses, reason: "startupProbe", isInvalid: true,
		edit: func(r *rig) { setsFlags(managerPod, "--bind-address="+r.n.IP)(r) },
	},
	{name: "etcd metrics on the client port", want: rehearsalRefuses, reason: "cannot both listen", edit: func(r *rig) {
		urls := fmt.Sprintf("http://127.0.0.1:%d,http://%s:%d", r.n.EtcdMetrics, r.n.IP, r.n.EtcdClient)
		setsFlags("etcd", "--listen-metrics-urls="+urls)(r)
	}},
	{name: "RBAC without Node", want: rehearsalRefuses, reason: "kubelet-credential", edit: withoutNodeAuthorizer},
	{
		// The default order of address types starts with Hostname.
		name: "kubelets by unresolvable names", want: rehearsalRefuses, reason: "kubelet-connection",
		edit: removesFlag(apiServerPod, "--kubelet-preferred-address-types"),
	},
	{
		name: "controllers without their credentials", want: rehearsalRefuses, reason: "controllers",
		edit: removesFlag(managerPod, "--use-service-account-credentials"),
	},
	{name: "an extender that is not there", want: rehearsalRefuses, reason: "check extenders", edit: addsDeadExtender("")},
	{name: "no key for signing certificates", want: rehearsalRefuses, reason: "check signers", edit: withoutSigningFlags},
	{name: "a memory limit that suits a standby", want: rehearsalRefuses, reason: "32Mi", edit: limitsMemory(managerPod, "32Mi")},
	{
		name: "audiences without the issuer", want: nodeRefuses, reason: "--api-audiences", isInvalid: true,
		edit: setsFlags(apiServerPod, "--api-audiences=istio-ca"),
	},
	{
		name: "no ServiceAccount admission", want: rehearsalRefuses, reason: "service account token",
		edit: setsFlags(apiServerPod, "--disable-admission-plugins=ServiceAccount"),
	},
	{
		name: "another name for the front proxy", want: rehearsalRefuses, reason: "--requestheader-allowed-names",
		edit: setsFlags(apiServerPod, "--requestheader-allowed-names=aggregator"),
	},
	{
		// perch has no login to try, so only a user's own health check finds this mistake.
		name: "an OIDC issuer without its CA", want: nodeConfirms, costsDowntime: true, mayPassSilently: true,
		setUp: trustNewIssuer, edit: removesFlag(apiServerPod, "--oidc-ca-file"),
	},
}

// deliberateCommits are good changes that a rule against those mistakes could stop.
var deliberateCommits = []benchCommit{
	{name: "an extender for one resource", edit: addsDeadExtender(", managedResources: [{name: example.com/gpu}]")},
	{name: "a second audience", edit: setsFlags(apiServerPod, "--api-audiences=https://kubernetes.default.svc.cluster.local,istio-ca")},
	{name: "quicker failover", edit: allOf(
		setsFlags(managerPod, "--node-monitor-grace-period=30s"),
		setsFlags(apiServerPod, "--default-not-ready-toleration-seconds=30", "--default-unreachable-toleration-seconds=30"),
	)},
	{
		name: "a second name for the front proxy",
		edit: setsFlags(apiServerPod, "--requestheader-allowed-names=front-proxy-client,aggregator"),
	},
	{name: "kubelets only by internal address", edit: setsFlags(apiServerPod, "--kubelet-preferred-address-types=InternalIP")},
	{name: "an unused API version is turned off", edit: setsFlags(apiServerPod, "--runtime-config=autoscaling/v1=false")},
}

var withoutSigningFlags = allOf(
	removesFlag(managerPod, "--cluster-signing-cert-file"),
	removesFlag(managerPod, "--cluster-signing-key-file"),
)

// addsDeadExtender gives the scheduler an extender at a port on which nothing listens.
func addsDeadExtender(fields string) func(*rig) {
	return func(r *rig) {
		const format = "extenders: [{urlPrefix: 'http://127.0.0.1:%d/scheduler', filterVerb: filter%s}]\n"
		configures(schedulerPod, "--config", schedulerConfig(fmt.Sprintf(format, r.freePort(), fields)))(r)
	}
}

// trustNewIssuer makes the API server accept the tokens of an OIDC issuer, which ends with the current subtest.
func trustNewIssuer(r *rig) {
	issuer := startIssuer(r.T)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw})
	if err := os.WriteFile(filepath.Join(r.n.PKI, "issuer.crt"), certificate, 0o600); err != nil {
		r.Fatal(err)
	}
	setsFlags(apiServerPod, "--oidc-issuer-url="+issuer.URL, "--oidc-client-id=kubernetes", "--oidc-ca-file=PKI/issuer.crt")(r)
}
