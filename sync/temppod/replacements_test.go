package temppod

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/volumes"
)

// account explains how users learn of a mistake in a value that a rehearsal replaces. It needs at least one field.
type account struct {
	// test names the test of the check that covers the real value, and gap quotes the manual on what remains.
	test, gap string
}

const (
	filesTest  = "TestCheck_UnusableFiles"
	probesTest = "TestCheck_ProbesMustReachTheirComponent"
	trustTest  = "TestRehearser_ComparesTrust"
	bindGap    = "Whether ports are free"
)

// accounts has a pattern for each replacement. Use a wildcard only where the code replaces the whole family.
var accounts = map[string]account{
	"server --etcd-servers":                {"TestCheck_LoopbackEtcd", "Which program answers at `--etcd-servers`"},
	"server --etcd-*file":                  {trustTest, "whether new flags among the following have their files mounted"},
	"server --etcd-prefix":                 {test: "TestObjections_APIServerFlags"},
	"server --etcd-*":                      {gap: "other `--etcd-*` settings"},
	"server --bind-address":                {probesTest, bindGap},
	"server --secure-port":                 {probesTest, bindGap},
	"server --advertise-address":           {"TestRehearser_NeedsDefaultRouteOnlyIfRealAPIServerDoes", "the endpoint reconciler"},
	"server --endpoint-reconciler-type":    {gap: "the endpoint reconciler"},
	"server --audit-log-path":              {filesTest, "writes to host paths"},
	"server --audit-webhook-config-file":   {filesTest, "the content of audit webhook and tracing files"},
	"server --tracing-config-file":         {filesTest, "the content of audit webhook and tracing files"},
	"server --debug-socket-path":           {gap: "the debug socket"},
	"server --egress-selector-config-file": {gap: "etcd's egress selection"},
	"server --admission-control":           {gap: "static admission webhooks"},
	"server --enable-admission-plugins":    {gap: "static admission webhooks"},
	"server --disable-admission-plugins":   {gap: "static admission webhooks"},
	"server --token-auth-file":             {test: "TestRehearser_KeepsTheAdministratorsTokenOutOfTheManifest"}, // The copy has the real tokens.

	"client --kubeconfig":            {gap: "The API server's address"},
	"client --master":                {gap: "The API server's address"},
	"client --*kubeconfig":           {"TestRehearser_RefusesAMissingKubeconfigThatItDrops", "delegated authentication"},
	"client --config":                {"TestRehearser_ConnectsToNewExtenders", "an extender's answers"},
	"client --bind-address":          {probesTest, bindGap},
	"client --secure-port":           {probesTest, "serving certificates"},
	"client --cluster-signing*-file": {"TestRehearser_KeepsSigners", "read its kubeconfig, its configuration and its signing key"},
	"client --kube-api-qps":          {gap: "request rates"},
	"client --kube-api-burst":        {gap: "request rates"},

	"etcd --listen-client-urls":    {test: "TestFindEtcdCutoffs"},
	"etcd --listen-peer-urls":      {test: "TestFindPeerCutoffs"},
	"etcd --listen-*":              {"TestRehearser_KeepsTheFaultsOfEtcdListeners", "Unix sockets"},
	"etcd --data-dir":              {test: "TestCheck_RefusesAnotherPlaceForEtcdData"},
	"etcd --wal-dir":               {test: "TestCheck_RefusesAnotherPlaceForEtcdData"},
	"etcd --force-new-cluster":     {test: "TestCheck_RefusesToForceANewEtcdCluster"},
	"etcd --name":                  {gap: "The member's name"},
	"etcd --advertise-*":           {"TestRehearser_AdvertisesEtcdOnlyIfTheRealMemberCan", "advertised URLs"},
	"etcd --initial-advertise-*":   {gap: "advertised URLs"},
	"etcd --initial-cluster*":      {gap: "bootstrap and proxy settings"},
	"etcd --discovery*":            {gap: "bootstrap and proxy settings"},
	"etcd --proxy*":                {gap: "bootstrap and proxy settings"},
	"etcd --unsafe-no-fsync":       {gap: "fsync"},
	"etcd --log-format":            {gap: "logging and tracing"},
	"etcd --log-outputs":           {gap: "logging and tracing"},
	"etcd --*log-rotation*":        {gap: "logging and tracing"},
	"etcd --*distributed-tracing*": {gap: "logging and tracing"},

	"mount present*: ReadOnly":         {filesTest, "writes to host paths"},
	"mount present*: MountPropagation": {gap: "mount propagation"},
	"mount missing*: dropped":          {gap: "paths that the kubelet creates"},
	"mount missing*: source":           {gap: "paths that the kubelet creates"},
	"mount missing*: MountPropagation": {gap: "mount propagation"},
	"mount * with a variable: dropped": {gap: "paths that the kubelet creates"},
	"unused volume":                    {gap: "unused volumes"},
}

// TestRunner_AccountsForEveryReplacement compares temporary Pods with their sources.
func TestRunner_AccountsForEveryReplacement(t *testing.T) {
	f := newReplacementFinder(t)
	flags := listCandidateFlags(t)
	for program, role := range map[string]string{
		controlplane.APIServer: "server", controlplane.ControllerManager: "client", controlplane.Scheduler: "client", controlplane.Etcd: "etcd",
	} {
		for _, flag := range flags {
			f.compareFlags(program, role, "--"+flag+"=/files/config")
		}
		// These replacements depend on a value.
		f.compareFlags(program, role, "--log-format=console", "--admission-control-config-file=/files/config",
			"--enable-admission-plugins=MutatingAdmissionWebhook", "--admission-control=MutatingAdmissionWebhook")
		f.compareMounts(program)
	}
	unexplained := maps.Clone(f.found)
	gaps := manual.Section(t, "docs/special-cases.md", "What a rehearsal cannot test")
	tests := readSources(t, true, "../guard", "../rehearsal")
	for pattern, a := range accounts {
		isUsed := false
		for replacement := range f.found {
			if matches, _ := path.Match(pattern, replacement); matches {
				isUsed = true
				delete(unexplained, replacement)
			}
		}
		if !isUsed {
			t.Errorf("%s: a rehearsal no longer replaces this", pattern)
		}
		lacksTest := a.test != "" && !strings.Contains(tests, "func "+a.test+"(")
		if a == (account{}) || lacksTest || !strings.Contains(gaps, a.gap) {
			t.Errorf("%s: the test or the manual's text is missing: %+v", pattern, a)
		}
	}
	for replacement := range unexplained {
		t.Errorf("%s: a rehearsal replaces this; check the real value or name the gap in the manual, and add it to accounts", replacement)
	}
}

func readSources(t *testing.T, wantsTests bool, dirs ...string) string {
	t.Helper()
	var text []byte
	for _, dir := range dirs {
		files, _ := filepath.Glob(dir + "/*.go") // The pattern is valid.
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasSuffix(file, "_test.go") == wantsTests {
				text = append(text, data...)
			}
		}
	}
	return string(text)
}

// listCandidateFlags returns every string in the code that could select a flag, and each prefix among them with each suffix.
func listCandidateFlags(t *testing.T) []string {
	t.Helper()
	words := map[string]bool{}
	sources := readSources(t, false, ".", "../rehearsal", "../../internal/controlplane")
	for _, match := range regexp.MustCompile(`"(?:--)?(-?[a-z][a-z0-9-]*)["=]`).FindAllStringSubmatch(sources, -1) {
		words[match[1]] = true
	}
	var flags []string
	for word := range words {
		if strings.HasPrefix(word, "-") {
			word = "any" + word
		}
		flags = append(flags, word)
		for suffix := range words {
			if strings.HasSuffix(word, "-") && strings.HasPrefix(suffix, "-") {
				flags = append(flags, word+"any"+suffix)
			}
		}
	}
	return flags
}

// replacementFinder collects the differences between real and temporary Pods.
type replacementFinder struct {
	LocalHost
	runner *Runner
	dir    string
	found  map[string]bool
}

func (*replacementFinder) FreePort() (int, error)     { return 40000, nil }
func (*replacementFinder) IsMissing(file string) bool { return strings.HasPrefix(file, "/missing") }

func newReplacementFinder(t *testing.T) *replacementFinder {
	t.Helper()
	// This one file serves as every configuration that a rehearsal rewrites.
	const config = `current-context: a
contexts: [{name: a, context: {cluster: a, user: a}}]
clusters: [{name: a, cluster: {server: "https://real.example"}}]
users: [{name: a, user: {token: a}}]
clientConnection: {kubeconfig: /files/config}
egressSelections: [{name: etcd}]
plugins: [{name: MutatingAdmissionWebhook, configuration: {staticManifestsDir: /files}}]
`
	f := &replacementFinder{dir: t.TempDir(), found: map[string]bool{}}
	if err := os.WriteFile(filepath.Join(f.dir, "config"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	f.runner = &Runner{Host: f, EtcdImage: "etcd:3.6.11", RealVolumes: volumes.New(f.dir), VolumesDir: configmap.Root}
	return f
}

func (f *replacementFinder) newManifest(program string, flags ...string) render.Manifest {
	container := corev1.Container{
		Command:      append([]string{program, "--kubeconfig=/files/config"}, flags...),
		VolumeMounts: []corev1.VolumeMount{{Name: "files", MountPath: "/files", ReadOnly: true}},
	}
	files := corev1.Volume{Name: "files", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: f.dir}}}
	spec := corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{container}, Volumes: []corev1.Volume{files, {Name: "unused"}}}
	return render.Manifest{Name: program, Pod: &corev1.Pod{Spec: spec}}
}

// build returns the temporary Pod and the container that starts the program. The Pod is nil if a rehearsal would report that it cannot run.
func (f *replacementFinder) build(program string, m render.Manifest) (*corev1.Pod, corev1.Container) {
	component, _ := FindComponent(render.Manifests{m}, program)
	var pod *Pod
	var err error
	switch program {
	case controlplane.APIServer:
		pod, err = f.runner.NewAPIServer(m, Environment{})
	case controlplane.Etcd:
		pod, err = f.runner.NewEtcd(component, Environment{})
	default:
		pod, err = f.runner.NewClient(component, Environment{}, "https://127.0.0.1:40000")
	}
	if err != nil {
		return nil, corev1.Container{}
	}
	containers := pod.Object.Spec.Containers
	return pod.Object, containers[slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == program })]
}

func (f *replacementFinder) compareFlags(program, role string, flags ...string) {
	m := f.newManifest(program, flags...)
	pod, container := f.build(program, m)
	if pod == nil {
		return
	}
	source := controlplane.ParseSettings(m.Pod.Spec.Containers[0])
	temporary := controlplane.ParseSettings(container)
	for _, flag := range slices.Concat(source.Flags(), temporary.Flags()) {
		if !slices.Equal(source.Values(flag), temporary.Values(flag)) {
			f.found[role+" --"+flag] = true
		}
	}
	if findVolume(pod, "unused") == nil {
		f.found["unused volume"] = true
	}
}

func (f *replacementFinder) compareMounts(program string) {
	directory := configmap.Directory{Files: []configmap.File{{Path: "a"}}}
	sources := map[string]corev1.VolumeSource{
		"present emptyDir":    {EmptyDir: &corev1.EmptyDirVolumeSource{}},
		"present image":       {Image: &corev1.ImageVolumeSource{}},
		"present downwardAPI": {DownwardAPI: &corev1.DownwardAPIVolumeSource{}},
		"present nfs":         {NFS: &corev1.NFSVolumeSource{}},
		"present ConfigMap":   {HostPath: &corev1.HostPathVolumeSource{Path: directory.Path()}},
	}
	for _, kind := range []corev1.HostPathType{"", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket", "CharDevice", "BlockDevice"} {
		for _, state := range []string{"present", "missing"} {
			sources[fmt.Sprint(state, " hostPath ", kind)] = corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/" + state, Type: &kind}}
		}
	}
	for name, source := range sources {
		for variant, mount := range map[string]corev1.VolumeMount{
			"":                  {},
			" read-only":        {ReadOnly: true, RecursiveReadOnly: new(corev1.RecursiveReadOnlyEnabled)},
			" with a subpath":   {SubPath: "a"},
			" with a variable":  {SubPathExpr: "$(POD)"},
			" with propagation": {MountPropagation: new(corev1.MountPropagationBidirectional)},
		} {
			mount.Name = "tested"
			mount.MountPath = "/tested"
			m := f.newManifest(program)
			m.Volumes = []configmap.Directory{directory}
			spec := &m.Pod.Spec
			spec.Volumes = append(spec.Volumes, corev1.Volume{Name: mount.Name, VolumeSource: source})
			spec.Containers[0].VolumeMounts = append(spec.Containers[0].VolumeMounts, mount)
			if pod, container := f.build(program, m); pod != nil {
				for _, difference := range listMountDifferences(pod, container, source, mount) {
					f.found["mount "+name+variant+": "+difference] = true
				}
			}
		}
	}
}

func listMountDifferences(pod *corev1.Pod, container corev1.Container, source corev1.VolumeSource, mount corev1.VolumeMount) (differences []string) {
	i := slices.IndexFunc(container.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == mount.Name })
	if i < 0 {
		return []string{"dropped"}
	}
	if !reflect.DeepEqual(findVolume(pod, mount.Name).VolumeSource, source) {
		differences = append(differences, "source")
	}
	for field, value := range reflect.ValueOf(container.VolumeMounts[i]).Fields() {
		if !reflect.DeepEqual(value.Interface(), reflect.ValueOf(mount).FieldByName(field.Name).Interface()) {
			differences = append(differences, field.Name)
		}
	}
	return differences
}
