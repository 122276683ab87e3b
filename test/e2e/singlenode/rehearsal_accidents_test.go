//go:build e2e

package singlenode

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

// These tests cover one-line accidents with etcd, probes, memory limits, trust and protection, and good changes that resemble them.

const apiServerPod, managerPod, schedulerPod = "kube-apiserver", "kube-controller-manager", "kube-scheduler"

func TestAccidents_NewestKubernetes(t *testing.T) {
	r, s := newAdoptedStage(t, node.Options{Name: "accidents"}, func(manifest []byte) []byte { return manifest })
	r.sub("Etcd", s.refuses(etcdAccidents...))
	r.sub("Probes", s.refuses(probeAccidents...))
	r.sub("Addresses", s.testProbeAddresses)
	r.sub("Trust", s.refuses(trustAccidents...))
	r.sub("Protection", s.refuses(protectionAccidents...))
	r.sub("CommonChanges", s.accepts(commonChanges...))
	r.sub("SimilarChanges", s.accepts(similarChanges...))
	r.sub("Isolation", s.testIsolation)
}

func TestAccidents_OldestKubernetes(t *testing.T) {
	r, s := newAdoptedStage(t, node.Options{Name: "oldaccidents", OldestStack: true}, func(manifest []byte) []byte { return manifest })
	r.sub("Accidents", s.refuses(etcdAccidents[0], probeAccidents[0], trustAccidents[0], protectionAccidents[1]))
	r.sub("EtcdTuning", s.accepts(etcdTuning))
}

func TestAccidents_AcceptAnEtcdUpgrade(t *testing.T) {
	r, s := newAdoptedStage(t, node.Options{Name: "etcdupgrade"}, func(manifest []byte) []byte {
		return bytes.ReplaceAll(manifest, []byte(node.Etcd37), []byte(node.Etcd36))
	})
	r.sub("Upgrade", s.accepts(goodChange{name: "etcd 3.7", edit: func(r *rig) { r.edit("base/etcd.yaml", node.Etcd36, node.Etcd37) }}))
}

func TestAccidents_WithExternalEtcd(t *testing.T) {
	components, err := built.Components()
	if err != nil {
		t.Fatal(err)
	}
	// Under another name, perch does not know that the member runs on this node.
	store := node.Image{Name: "perch.test/store:1", Program: filepath.Join(components, "etcd-3.7", "etcd"), As: "store"}
	disguise := strings.NewReplacer(node.Etcd37, store.Name, "- etcd\n", "- store\n", "component: etcd\n", "component: store\n", "    name: etcd\n", "    name: store\n")
	r, s := newAdoptedStage(t, node.Options{Name: "external", Images: []node.Image{store}}, func(manifest []byte) []byte {
		return []byte(disguise.Replace(string(manifest)))
	})
	r.sub("Trust", s.refuses(trustAccidents[1]))
	r.reconfigure("etcd: {", "etcd: {image: '"+node.Etcd37+"', ")
	r.sub("Certificate", s.accepts(goodChange{"a client certificate that only another node can judge", trustAccidents[0].edit, "became ready with an empty etcd"}))
}

func newAdoptedStage(t *testing.T, options node.Options, edit func(manifest []byte) []byte) (*rig, *stage) {
	t.Helper()
	r := newRig(t, options)
	s := setUpStage(t, r, edit)
	s.hasLoopbackKubelet = options.OldestStack
	s.goodCommit = r.pushed("Adopt the node")
	r.sub("Adoption", func(r *rig) {
		r.startAgent()
		if !r.confirmed(s.goodCommit) {
			r.Fatalf("status = %+v, want a confirmed commit", r.status())
		}
	})
	return r, s
}

func allOf(edits ...func(*rig)) func(*rig) {
	return func(r *rig) {
		for _, edit := range edits {
			edit(r)
		}
	}
}

func removesFlag(pod, flag string) func(*rig) {
	return func(r *rig) {
		r.editPod(pod, func(_ *corev1.Pod, c *corev1.Container) { c.Command = withoutFlag(c.Command, flag) })
	}
}

func limitsMemory(pod, limit string) func(*rig) {
	return func(r *rig) {
		r.editPod(pod, func(_ *corev1.Pod, c *corev1.Container) {
			c.Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(limit)}
		})
	}
}

// useTCPProbes replaces the HTTP probes of a container.
func useTCPProbes(_ *corev1.Pod, c *corev1.Container) {
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		probe.ProbeHandler = corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Host: probe.HTTPGet.Host, Port: probe.HTTPGet.Port}}
	}
}

var withoutAnonymousAccess = allOf(setsFlags(apiServerPod, "--anonymous-auth=false"), func(r *rig) { r.editPod(apiServerPod, useTCPProbes) })

// trustsBundle gives a flag a file with two certificates of the node's PKI.
func trustsBundle(pod, flag string, files ...string) func(*rig) {
	return allOf(removesFlag(pod, flag), configures(pod, flag, func(r *rig) (bundle string) {
		for _, file := range files {
			data, err := os.ReadFile(filepath.Join(r.n.PKI, file))
			if err != nil {
				r.Fatal(err)
			}
			bundle += string(data)
		}
		return bundle
	}))
}

var etcdAccidents = []subtleMistake{
	{"a missing CA file", setsFlags("etcd", "--trusted-ca-file=PKI/etcd/missing.crt"), "etcd-start", "exited with code 1"},
	{"a short election timeout", setsFlags("etcd", "--heartbeat-interval=500", "--election-timeout=1000"), "etcd-start", "exited with code 1"},
	{"an unknown cipher", setsFlags("etcd", "--cipher-suites=TLS_FOO"), "etcd-start", "exited with code 1"},
}

var probeAccidents = []subtleMistake{
	{"no anonymous access with HTTP probes", setsFlags(apiServerPod, "--anonymous-auth=false"), "probes", "401 Unauthorized"},
	{"a low memory limit", limitsMemory(apiServerPod, "64Mi"), "memory-limit", "64Mi"},
	{"a mistyped path in etcd's probe", func(r *rig) { r.edit("base/etcd.yaml", "/livez", "/livze") }, "probes", "404 Not Found"},
}

var trustAccidents = []subtleMistake{
	{"an etcd client of another CA", setsFlags(apiServerPod, "--etcd-certfile=PKI/apiserver-kubelet-client.crt", "--etcd-keyfile=PKI/apiserver-kubelet-client.key"),
		"trust", "etcd would reject the API server"},
	{"another front proxy CA", setsFlags(apiServerPod, "--requestheader-client-ca-file=PKI/etcd/ca.crt"), "trust", "aggregated APIs"},
	{"a proxy client of another CA", setsFlags(apiServerPod, "--proxy-client-cert-file=PKI/apiserver-kubelet-client.crt", "--proxy-client-key-file=PKI/apiserver-kubelet-client.key"),
		"trust", "aggregated APIs"},
	{"another signing CA", setsFlags(managerPod, "--cluster-signing-cert-file=PKI/front-proxy-ca.crt", "--cluster-signing-key-file=PKI/front-proxy-ca.key"),
		"trust", "kubelets would be rejected"},
	{"another key for tokens", setsFlags(managerPod, "--service-account-private-key-file=PKI/etcd/ca.key"), "trust", "tokens in Secrets"},
}

var protectionAccidents = []subtleMistake{
	{"another plugin in place of NodeRestriction", setsFlags(apiServerPod, "--enable-admission-plugins=AlwaysPullImages"), "node-restriction", "another Node"},
	{"etcd without client authentication", allOf(setsFlags("etcd", "--client-cert-auth=false"), removesFlag("etcd", "--trusted-ca-file")),
		"etcd-authentication", "without a certificate"},
}

// testProbeAddresses checks that the node and perch validate refuse a component that moves away from its probes.
func (s *stage) testProbeAddresses(r *rig) {
	r.startAgent()
	checkUndisturbed := s.watchControlPlane(r)
	for pod, flag := range map[string]string{
		apiServerPod: "--bind-address=127.0.0.1",
		"etcd":       fmt.Sprintf("--listen-metrics-urls=http://127.0.0.1:%d", r.freePort()),
		schedulerPod: fmt.Sprintf("--secure-port=%d", r.freePort()),
	} {
		s.reset(r)
		setsFlags(pod, flag)(r)
		r.pushed(flag)
		began := time.Now()
		code, out := r.perch("sync", "--wait")
		r.tl.Add("RESULT %s: refused after %.1f s", flag, time.Since(began).Seconds())
		r.tl.Add("test   %s", out)
		if code != 4 || !strings.Contains(out, "with an unserved startupProbe") {
			r.Errorf("%s: perch sync --wait exited with %d, want 4 and an unserved probe:\n%s", flag, code, out)
		}
		report, err := exec.CommandContext(r.Context(), binary, "validate", r.git.Dir, "--since", s.goodCommit).CombinedOutput()
		if err == nil || !bytes.Contains(report, []byte("with an unserved startupProbe")) {
			r.Errorf("%s: perch validate: %v, want a failure for an unserved probe:\n%s", flag, err, report)
		}
	}
	checkUndisturbed()
}

type goodChange struct {
	name string
	edit func(*rig)
	// note is part of the message of a Pod that passes with less than all of its checks.
	note string
}

func configuresAdmission(plugin, configuration string) func(*rig) {
	return configures(apiServerPod, "--admission-control-config-file", text(admissionConfig(plugin, configuration)))
}

func admissionConfig(plugin, configuration string) string {
	return "apiVersion: apiserver.config.k8s.io/v1\nkind: AdmissionConfiguration\nplugins:\n- name: " + plugin + "\n  configuration: " + configuration + "\n"
}

const anonymousHealthOnly = "apiVersion: apiserver.config.k8s.io/v1\n" +
	"kind: AuthenticationConfiguration\nanonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}\n"

var etcdTuning = goodChange{
	name: "etcd tuning",
	edit: setsFlags("etcd", "--heartbeat-interval=250", "--election-timeout=2500", "--quota-backend-bytes=8589934592", "--auto-compaction-retention=8"),
}

var commonChanges = []goodChange{
	{name: "metrics on all addresses", edit: allOf(setsFlags(managerPod, "--bind-address=0.0.0.0"), setsFlags(schedulerPod, "--bind-address=0.0.0.0"))},
	{name: "CIS hardening", edit: allOf(
		setsFlags(apiServerPod, "--profiling=false", "--tls-min-version=VersionTLS13", "--service-account-lookup=true", "--request-timeout=300s",
			"--enable-admission-plugins=NodeRestriction,AlwaysPullImages,DenyServiceExternalIPs"),
		setsFlags(managerPod, "--profiling=false", "--terminated-pod-gc-threshold=10"),
		setsFlags(schedulerPod, "--profiling=false"),
	)},
	{name: "an event rate limit", edit: allOf(
		setsFlags(apiServerPod, "--enable-admission-plugins=NodeRestriction,EventRateLimit"),
		configuresAdmission("EventRateLimit", "{apiVersion: eventratelimit.admission.k8s.io/v1alpha1, kind: Configuration, limits: [{type: Server, qps: 50, burst: 100}]}"),
	)},
	{name: "an OIDC issuer that is down", edit: func(r *rig) {
		r.appendFlags(apiServerPod, fmt.Sprintf("--oidc-issuer-url=https://127.0.0.1:%d", r.freePort()), "--oidc-client-id=kubernetes")
	}},
	{name: "structured authentication", edit: configures(apiServerPod, "--authentication-config", text(anonymousHealthOnly))},
	{name: "audit", edit: func(r *rig) { r.useExample("configmaps/audit", "components/audit") }},
	{name: "Pod ranges", edit: setsFlags(managerPod, "--allocate-node-cidrs=true", "--cluster-cidr=10.244.0.0/16")},
	{name: "a default node selector", edit: allOf(
		setsFlags(apiServerPod, "--enable-admission-plugins=NodeRestriction,PodNodeSelector"),
		configuresAdmission("PodNodeSelector", "{podNodeSelectorPluginConfig: {clusterDefaultNodeSelector: pool=workers}}"),
	)},
	{name: "bin packing", edit: configures(schedulerPod, "--config",
		schedulerConfig("profiles: [{schedulerName: default-scheduler, pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: MostAllocated}}}]}]"))},
	{name: "slow leader election", edit: setsFlags(managerPod, "--leader-elect-lease-duration=137s", "--leader-elect-renew-deadline=107s", "--leader-elect-retry-period=26s")},
	{name: "a second issuer", edit: func(r *rig) {
		r.editPod(apiServerPod, func(_ *corev1.Pod, c *corev1.Container) {
			c.Command = slices.Insert(c.Command, 1, "--service-account-issuer=https://oidc.example.com")
		})
	}},
	etcdTuning,
}

const onlyWorkers = `profiles: [{schedulerName: default-scheduler, pluginConfig: [{name: NodeAffinity, args: {addedAffinity:
  {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: node-role.kubernetes.io/worker, operator: Exists}]}]}}}}]}]`

var similarChanges = []goodChange{
	{name: "CA bundles", edit: allOf(
		trustsBundle("etcd", "--trusted-ca-file", "ca.crt", "etcd/ca.crt"),
		trustsBundle(apiServerPod, "--client-ca-file", "etcd/ca.crt", "ca.crt"),
	)},
	{name: "no anonymous access with TCP probes", edit: withoutAnonymousAccess},
	{name: "sufficient memory limits", edit: allOf(limitsMemory(apiServerPod, "1Gi"), limitsMemory("etcd", "256Mi"), limitsMemory(schedulerPod, "256Mi"))},
	{name: "a trusted CA still requires a certificate", edit: setsFlags("etcd", "--client-cert-auth=false")},
	{name: "an API and a controller are turned off", edit: allOf(
		setsFlags(apiServerPod, "--runtime-config=batch/v1=false"),
		setsFlags(managerPod, "--controllers=*,bootstrapsigner,tokencleaner,-endpointslice-controller"),
	)},
	{name: "a second scheduler", edit: addSecondScheduler},
	{"a scheduler for workers", configures(schedulerPod, "--config", schedulerConfig(onlyWorkers)), "addedAffinity excludes this node"},
	{"direct egress to etcd", configures(apiServerPod, "--egress-selector-config-file", text("apiVersion: apiserver.k8s.io/v1beta1\n"+
		"kind: EgressSelectorConfiguration\negressSelections: [{name: etcd, connection: {proxyProtocol: Direct}}]\n")), "skipped kubelet-connection, because"},
}

// addSecondScheduler adds a scheduler whose manifest sorts before that of the default one.
func addSecondScheduler(r *rig) {
	r.put("base/binpack.yaml", r.manifests()["kube-scheduler.yaml"])
	r.edit("base/kustomization.yaml", "resources:\n", "resources:\n- binpack.yaml\n")
	configures("binpack", "--config", schedulerConfig("profiles: [{schedulerName: binpack}]"))(r)
	r.appendFlags("binpack", "--leader-elect=false") // kubeadm's flag would override a setting in the file.
	r.editPod("binpack", func(pod *corev1.Pod, c *corev1.Container) {
		pod.Name = "binpack"
		*c = corev1.Container{Name: c.Name, Image: c.Image, Command: append(c.Command, "--secure-port=0"), VolumeMounts: c.VolumeMounts}
	})
}

// accepts returns a test that each change passes its rehearsal without any disruption.
func (s *stage) accepts(changes ...goodChange) func(*rig) {
	return func(r *rig) {
		checkUndisturbed := s.watchControlPlane(r)
		for _, change := range changes {
			s.reset(r)
			change.edit(r)
			r.pushed(change.name)
			began := time.Now()
			code, pods := r.planWithRehearsal()
			r.tl.Add("RESULT %s: accepted after %.1f s", change.name, time.Since(began).Seconds())
			isUnexpected := func(pod rehearsedPod) bool {
				return !s.hasPassed(pod) || !strings.Contains(pod.Message, change.note) || (change.note == "" && strings.Contains(pod.Message, "skipped"))
			}
			if code == 4 || len(pods) == 0 || slices.ContainsFunc(pods, isUnexpected) {
				r.Errorf("%s: perch plan exited with %d and %+v, want passed Pods with the note %q", change.name, code, pods, change.note)
			}
		}
		checkUndisturbed()
	}
}

const staticWebhook = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: all.static.k8s.io}
webhooks:
- name: all.example.com
  clientConfig: {url: %q, caBundle: %s}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [namespaces, pods]}]
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Ignore
`

// testIsolation checks that temporary Pods contact neither other members nor webhooks, and write nothing to the host.
func (s *stage) testIsolation(r *rig) {
	var connections atomic.Int32
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	server.StartTLS()
	defer server.Close()
	logs := r.TempDir()

	joinCluster := func(r *rig) {
		r.mountHostDirectory("etcd", logs, "/logs")
		r.editPod("etcd", func(_ *corev1.Pod, c *corev1.Container) {
			i := slices.IndexFunc(c.Command, func(word string) bool { return strings.HasPrefix(word, "--initial-cluster=") })
			c.Command[i] += ",second=" + server.URL + ",third=" + strings.Replace(server.URL, "127.0.0.1", "localhost", 1)
			c.Env = []corev1.EnvVar{{Name: "ETCD_INITIAL_CLUSTER_STATE", Value: "existing"}, {Name: "ETCD_LOG_OUTPUTS", Value: "/logs/etcd.log"}}
		})
	}
	addWebhook := func(r *rig) {
		configuresAdmission("ValidatingAdmissionWebhook", "{apiVersion: apiserver.config.k8s.io/v1, kind: WebhookAdmissionConfiguration, staticManifestsDir: /webhooks}")(r)
		authority := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
		dir := r.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "all.yaml"), fmt.Appendf(nil, staticWebhook, server.URL, authority), 0o600); err != nil {
			r.Fatal(err)
		}
		r.editPod(apiServerPod, func(pod *corev1.Pod, c *corev1.Container) {
			pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "webhooks", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: dir}}})
			c.VolumeMounts = append(c.VolumeMounts, corev1.VolumeMount{Name: "webhooks", MountPath: "/webhooks"})
			c.Command = append(c.Command, "--enable-admission-plugins=ValidatingAdmissionWebhook")
		})
	}
	s.accepts(goodChange{name: "one of three members", edit: joinCluster}, goodChange{"a static webhook", addWebhook, "without static admission webhooks"})(r)
	if written, _ := os.ReadDir(logs); len(written) > 0 || connections.Load() > 0 {
		r.Errorf("the rehearsals wrote %v, and caused %d connection events", written, connections.Load())
	}
}
