package scaffold

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// cache is a node-local DNS cache as its API server has it.
const cache = `
metadata:
  name: node-local-dns-x7k2p
  namespace: kube-system
  uid: 7f0f
  labels: {k8s-app: node-local-dns, controller-revision-hash: 5b9f, pod-template-generation: "1"}
  annotations: {kubernetes.io/config.source: api}
  ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: node-local-dns, uid: u}]
spec:
  nodeName: cp-1
  hostNetwork: true
  dnsPolicy: Default
  serviceAccountName: node-local-dns
  automountServiceAccountToken: false
  schedulerName: default-scheduler
  priorityClassName: system-node-critical
  priority: 2000001000
  tolerations: [{operator: Exists}]
  containers:
  - name: node-cache
    image: registry.k8s.io/dns/k8s-dns-node-cache:1.26.7
    args: [-localip, 169.254.20.10]
    resources: {requests: {cpu: 25m}}
    ports: [{containerPort: 53, hostPort: 53, protocol: UDP}]
    volumeMounts: [{name: config-volume, mountPath: /etc/coredns}]
  volumes:
  - {name: config-volume, configMap: {name: node-local-dns, items: [{key: Corefile, path: Corefile.base}]}}
`

func podOf(t *testing.T, text string) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{}
	if err := yaml.UnmarshalStrict([]byte(text), pod); err != nil {
		t.Fatal(err)
	}
	return pod
}

// mountedConfigMap is a ConfigMap as the kubelet writes it for a Pod.
func mountedConfigMap(t *testing.T, volume, file, text string) string {
	t.Helper()
	dir := t.TempDir()
	folder := filepath.Join(dir, "kubernetes.io~configmap", volume)
	if err := os.MkdirAll(filepath.Join(folder, "..2026"), 0o755); err != nil {
		t.Fatal(err)
	}
	put(t, folder, filepath.Join("..2026", file), text)
	if err := os.Symlink("..2026", filepath.Join(folder, "..data")); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestAStandInIsMadeFromAPodThatRuns(t *testing.T) {
	volumes, repository := mountedConfigMap(t, "config-volume", "Corefile.base", ".:53 {}\n"), t.TempDir()
	made, err := NewStandIn(t.Context(), os.DirFS(repository), podOf(t, cache), volumes)
	if err != nil {
		t.Fatal(err)
	}
	if err := made.Write(repository); err != nil {
		t.Fatal(err)
	}
	if made.Selector != "k8s-app=node-local-dns" || made.Pod != "kube-system/node-local-dns-standin" || !slices.Equal(made.ConfigMaps, []string{"node-local-dns"}) || len(made.Missing) > 0 {
		t.Errorf("made %+v", made)
	}
	for file, want := range map[string]string{
		"node-local-dns/Corefile": ".:53 {}\n",
		"kustomization.yaml":      "configMapGenerator:\n- files:\n  - node-local-dns/Corefile\n  name: node-local-dns\n  namespace: kube-system\nresources:\n- pod.yaml\n",
		"pod.yaml": `apiVersion: v1
kind: Pod
metadata:
  annotations:
    perch/stands-in-for: k8s-app=node-local-dns
  name: node-local-dns-standin
  namespace: kube-system
spec:
  containers:
  - args:
    - -localip
    - 169.254.20.10
    image: registry.k8s.io/dns/k8s-dns-node-cache:1.26.7
    imagePullPolicy: IfNotPresent
    name: node-cache
    volumeMounts:
    - mountPath: /etc/coredns
      name: config-volume
  dnsPolicy: Default
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  volumes:
  - configMap:
      items:
      - key: Corefile
        path: Corefile.base
      name: node-local-dns
    name: config-volume
`} {
		got, err := os.ReadFile(filepath.Join(repository, "standins/node-local-dns", file))
		if text := strings.TrimPrefix(string(got), kustomizeHeader); err != nil || text != want {
			t.Errorf("%s is\n%s\n%v, want\n%s", file, text, err, want)
		}
	}
	if _, err := NewStandIn(t.Context(), os.DirFS(repository), podOf(t, cache), volumes); err == nil || !strings.Contains(err.Error(), "already exists in the repository") {
		t.Errorf("made once more: %v", err)
	}
}

// The repository is read by many.
func TestSecretsOfAPodDoNotGetIntoItsStandIn(t *testing.T) {
	volumes := mountedConfigMap(t, "config-volume", "Corefile.base", "stats auth admin:hunter2\n")
	made, err := NewStandIn(t.Context(), os.DirFS(t.TempDir()), podOf(t, strings.Replace(cache, "-localip", "--api-token=hunter2", 1)), volumes)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"ConfigMap node-local-dns (Corefile: contains a password in a configuration)"}; !slices.Equal(made.Missing, want) {
		t.Errorf("missing is %q, want %q", made.Missing, want)
	}
	for file, text := range made.repository.tree.Files {
		if strings.Contains(string(text), "admin") {
			t.Errorf("%s has the ConfigMap's secret", file)
		}
	}
	if err := made.CheckSecrets(nil); err == nil || !strings.Contains(err.Error(), "--allow-secrets=pod.yaml:spec.containers[0].args[0]") {
		t.Errorf("the Pod's secret: %v", err)
	}
	if err := made.CheckSecrets([]string{"pod.yaml:spec.containers[0].args[0]"}); err != nil {
		t.Error(err)
	}
}

func TestWhatAStandInCannotHave(t *testing.T) {
	volumes := mountedConfigMap(t, "config-volume", "Corefile.base", ".:53 {}\n")
	for name, c := range map[string]struct{ old, next, says, missing string }{
		"a token":                          {"  volumes:\n", "  volumes:\n  - {name: kube-api-access-9t, projected: {sources: [{serviceAccountToken: {path: token}}]}}\n", "automountServiceAccountToken: false", ""},
		"a disk":                           {"  volumes:\n", "  volumes:\n  - {name: data, persistentVolumeClaim: {claimName: data}}\n", "volume data, which requires the API server", ""},
		"no label":                         {"k8s-app: node-local-dns, ", "", "no stable label", ""},
		"an etcd":                          {"registry.k8s.io/dns/k8s-dns-node-cache:1.26.7", "registry.k8s.io/etcd:3.6.8-0", "etcd cannot have a stand-in", ""},
		"a Secret is named and not copied": {"  volumes:\n", "  volumes:\n  - {name: key, secret: {secretName: dns-key}}\n", "", "Secret dns-key"},
		"a variable":                       {"    resources:", "    envFrom: [{configMapRef: {name: zone}}]\n    resources:", "", "ConfigMap zone"},
	} {
		t.Run(name, func(t *testing.T) {
			text := strings.Replace(cache, c.old, c.next, 1)
			made, err := NewStandIn(t.Context(), os.DirFS(t.TempDir()), podOf(t, text), volumes)
			if c.says == "" && err == nil && slices.Equal(made.Missing, []string{c.missing}) {
				return
			}
			if c.says == "" || err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("made %+v, %v", made, err)
			}
		})
	}
}
