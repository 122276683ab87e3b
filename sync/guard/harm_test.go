package guard

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

const (
	strictAdmission = "plugins: [{name: PodSecurity, configuration: {defaults: {enforce: baseline}}}]"
	loneMember      = "--initial-cluster=a=https://10.0.0.1:2380 --advertise-client-urls=https://10.0.0.1:2379 --listen-client-urls=https://0.0.0.0:2379"
	joinedMember    = loneMember + " --initial-cluster-state=existing"
	frontProxy      = "--requestheader-client-ca-file=/pki/front-proxy-ca.crt"
	localEtcd       = "--etcd-servers=https://127.0.0.1:2379"
	sharedEtcd      = "--etcd-servers=https://10.0.0.1:2379,https://10.0.0.2:2379"
)

// harmfulCommit describes a node before a commit, after a harmful one, and after the most similar good one.
type harmfulCommit struct {
	name                  string
	rule                  *Rule
	before, harmful, good render.Manifests
}

func listHarmfulCommits(t *testing.T) []harmfulCommit {
	t.Helper()
	server := func(flags string) render.Manifests { return apiServerWithFlags(t, flags) }
	configured := func(flag, content string) render.Manifests {
		return render.Manifests{podWithFiles(t, "api", apiServer, flag+"=/config/main", configmap.File{Path: "main", Data: []byte(content)})}
	}
	egress := func(socket string) render.Manifests {
		return configured("--egress-selector-config-file", "egressSelections: [{connection: {transport: {uds: {udsName: "+socket+"}}}}]")
	}
	manager := func(period string) render.Manifests {
		return render.Manifests{podWithFlags(t, "manager", controllerManager, "v1.37.2", "--node-monitor-grace-period="+period)}
	}
	pinned := func(tag, digit string) render.Manifests {
		return render.Manifests{podWithFlags(t, "scheduler", scheduler, tag+"@sha256:"+strings.Repeat(digit, 64), "")}
	}
	schedulers := func(flags string) render.Manifests {
		return append(pinned("v1.37.2", "a"), podWithFlags(t, "second", scheduler, "v1.37.2", flags))
	}
	managerWith := func(flags string) render.Manifests {
		return render.Manifests{podWithFlags(t, "manager", controllerManager, "v1.37.2", flags)}
	}
	const admissionFlag = "--admission-control-config-file"
	return []harmfulCommit{
		{"the API server shares a member that can start empty", EmptyEtcdMember,
			stackedNode(t, loneMember, localEtcd), stackedNode(t, loneMember, sharedEtcd), stackedNode(t, joinedMember, sharedEtcd)},
		{"a shared member loses its flag", EmptyEtcdMember,
			stackedNode(t, joinedMember, sharedEtcd), stackedNode(t, loneMember, sharedEtcd), stackedNode(t, loneMember, localEtcd)},
		{"privileged Pods are no longer allowed", PrivilegedPods,
			server("--allow-privileged=true"), server(""), server("--allow-privileged")},
		{"the API server loses its etcd", DroppedFlag, server(localEtcd), server(""), server("--etcd-servers=https://localhost:2379")},
		{"a client loses its kubeconfig", DroppedFlag,
			managerWith("--kubeconfig=/pki/a.conf"), managerWith(""), managerWith("--master=https://10.0.0.1:6443")},
		{"a kubeconfig loses its mount", DroppedMount, managerWith("--kubeconfig=/pki/a.conf"),
			withoutMount(managerWith("--kubeconfig=/pki/a.conf"), "/pki"), withoutMount(managerWith("--kubeconfig=/pki/a.conf"), "/keys")},
		{"bootstrap tokens are left out", DroppedFlag,
			server("--enable-bootstrap-token-auth=true"), server(""), server("--enable-bootstrap-token-auth=false")},
		{"the front proxy's groups are left out", DroppedFlag, server(frontProxy + " --requestheader-group-headers=X-Remote-Group"),
			server(frontProxy), server(frontProxy + " --requestheader-group-headers=X-Group")},
		{"a list of controllers omits the signer of tokens", DroppedFlag,
			managerWith("--controllers=*,bootstrapsigner"), managerWith("--controllers=*,-ttl"), managerWith("--controllers=*,-bootstrapsigner")},
		{"the key of the token controller is left out", DroppedFlag,
			managerWith("--service-account-private-key-file=/pki/sa.key"), managerWith(""), managerWith("--controllers=*,-serviceaccount-token")},
		{"Pod Security gets a default", PodSecurityDefault, server(""), configured(admissionFlag, strictAdmission),
			configured(admissionFlag, strings.Replace(strictAdmission, "defaults:", "exemptions: {namespaces: [kube-system]}, defaults:", 1))},
		{"the grace period of Nodes is too short", NodeGracePeriod, manager("40s"), manager("8s"), manager("20s")},
		{"a flag is indented too far", FoldedFlag,
			server("--a=1"), withArguments(t, "--a=1 - --b=2"), withArguments(t, "--a=Team A - Berlin", "--b=2")},
		{"a new tag keeps the digest", StaleDigest, pinned("v1.37.2", "a"), pinned("v1.37.3", "a"), pinned("v1.37.3", "b")},
		{"a second scheduler has the same Lease", SchedulerLease,
			pinned("v1.37.2", "a"), schedulers(""), schedulers("--leader-elect-resource-name=second")},
		{"an egress socket has no mount", EgressSocket, egress("/host/a"), egress("/tunnel/a"), egress("/host/b")},
	}
}

func TestCheckHarm_RefusesOnlyWhatACommitIntroduces(t *testing.T) {
	for _, c := range listHarmfulCommits(t) {
		t.Run(c.name, func(t *testing.T) {
			files := lists.Map(c.before, func(m render.Manifest) string { return m.File })
			for name, change := range map[string]Change{
				"in CI":                       {Before: c.before, After: c.harmful},
				"on a node":                   {Before: c.before, Confirmed: c.before, After: c.harmful},
				"while a manifest is missing": {Stopped: c.before, Confirmed: c.before, After: c.harmful},
				"beside an adopted Pod":       {Before: c.before, Adopted: []string{"other.yaml"}, After: c.harmful},
			} {
				t.Run("it is refused "+name, func(t *testing.T) { expectRules(t, CheckHarm(change), c.rule) })
			}
			for name, change := range map[string]Change{
				"the good commit":              {Before: c.before, Confirmed: c.before, After: c.good},
				"a later commit":               {Before: c.harmful, Confirmed: c.harmful, After: c.harmful},
				"the import of a manual edit":  {Before: c.harmful, Confirmed: c.before, After: c.harmful},
				"the end of a manual edit":     {Before: c.before, Confirmed: c.harmful, After: c.harmful},
				"a new node":                   {After: c.harmful},
				"a worker that gets this role": {Before: node(t, "web=web:1"), After: c.harmful},
				"an adoption":                  {Before: c.before, Confirmed: c.before, Adopted: files, After: c.harmful},
				"a remedy":                     {Before: c.before, After: c.harmful, IsRemedy: true},
				"a drift repair":               {Before: c.before, After: c.harmful, IsDriftRepair: true},
			} {
				t.Run(name+" passes", func(t *testing.T) { expectRules(t, CheckHarm(change)) })
			}
		})
	}
}

func TestCheckHarm_ComparesWithTheEarlierSetting(t *testing.T) {
	const admissionFlag = "--admission-control-config-file=/config/main"
	strict := func(name string) render.Manifests {
		return render.Manifests{podWithFiles(t, name, apiServer, admissionFlag, configmap.File{Path: "main", Data: []byte(strictAdmission)})}
	}
	onHost := apiServerWithFlags(t, "--admission-control-config-file=/pki/admission.yaml")
	readHost := func(content string) FileReader {
		return func(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
			if strings.HasPrefix(file, "/pki/") {
				return []byte(content), nil
			}
			return ReadRenderedFile(m, container, file)
		}
	}
	manager := func(period string) render.Manifests {
		return render.Manifests{podWithFlags(t, "manager", controllerManager, "v1.37.2", "--node-monitor-grace-period="+period)}
	}
	privileged := apiServerWithFlags(t, "--allow-privileged=true")
	standIn := podWithFlags(t, "stand-in", apiServer, "v1.37.2", "")
	standIn.Pod.Annotations = map[string]string{podcheck.StandsInForAnnotation: "app=api"}
	sidecar := apiServerWithFlags(t, "")
	sidecar[0].Pod.Spec.Containers = append(sidecar[0].Pod.Spec.Containers, corev1.Container{Name: "logs", Command: []string{"tail", "-f - -n"}})
	for name, c := range map[string]struct {
		change Change
		want   *Rule
	}{
		"a renamed Pod keeps its setting":       {change: Change{Before: strict("api"), After: strict("main")}},
		"a short period grows":                  {change: Change{Before: manager("5s"), After: manager("15s")}},
		"a second flag is folded":               {Change{Before: withArguments(t, "--a - --b"), After: withArguments(t, "--a - --b", "--c --d")}, FoldedFlag},
		"a sidecar's flag is folded":            {change: Change{Before: apiServerWithFlags(t, ""), After: sidecar}},
		"CI cannot see the earlier file":        {change: Change{Before: onHost, After: strict("api")}},
		"a node sees the same earlier file":     {change: Change{Before: onHost, After: strict("api"), ReadFile: readHost(strictAdmission)}},
		"a node sees a harmless earlier file":   {Change{Before: onHost, After: strict("api"), ReadFile: readHost("plugins: []")}, PodSecurityDefault},
		"a node sees a harmful new file":        {Change{Before: apiServerWithFlags(t, ""), After: onHost, ReadFile: readHost(strictAdmission)}, PodSecurityDefault},
		"the earlier flags are unknown":         {change: Change{Before: apiServerWithFlags(t, "$(FLAGS)"), After: strict("api")}},
		"the next flags are unknown":            {change: Change{Before: privileged, After: apiServerWithFlags(t, "$(FLAGS)")}},
		"the next value is unknown":             {change: Change{Before: privileged, After: apiServerWithFlags(t, "--allow-privileged=$(VALUE)")}},
		"privileged Pods are turned off":        {Change{Before: privileged, After: apiServerWithFlags(t, "--allow-privileged=false")}, PrivilegedPods},
		"the node has had only a stand-in":      {change: Change{Before: render.Manifests{standIn}, After: strict("api")}},
		"the API server follows a new etcd":     {change: Change{Before: stackedNode(t, loneMember, "")[:1], After: stackedNode(t, loneMember, sharedEtcd)}},
		"an API server gets its first member":   {change: Change{Before: apiServerWithFlags(t, sharedEtcd), After: stackedNode(t, loneMember, sharedEtcd)}},
		"a shared list gets a further member":   {change: Change{Before: stackedNode(t, loneMember, sharedEtcd), After: stackedNode(t, loneMember, sharedEtcd+",https://10.0.0.3:2379")}},
		"an unreadable manifest is on the node": {Change{Before: append(render.Manifests{{File: "broken.yaml"}}, privileged...), After: apiServerWithFlags(t, "")}, PrivilegedPods},
	} {
		t.Run(name, func(t *testing.T) { expectRules(t, CheckHarm(c.change), c.want) })
	}
	t.Run("a confirmed setting does not become new together with another one", func(t *testing.T) {
		confirmed := strict("api")
		confirmed[0].Pod.Spec.Containers[0].Args = []string{"--allow-privileged"}
		expectRules(t, CheckHarm(Change{Before: privileged, Confirmed: confirmed, After: strict("api")}), PrivilegedPods)
	})
}

// expectRules checks the rules of some objections. A nil rule stands for no objection.
func expectRules(t *testing.T, objections []Objection, want ...*Rule) {
	t.Helper()
	want = slices.DeleteFunc(want, func(r *Rule) bool { return r == nil })
	if !slices.Equal(lists.Map(objections, func(o Objection) *Rule { return o.Rule }), want) {
		t.Errorf("got %q, want the rules %q", objections, lists.Map(want, func(r *Rule) string { return r.Name }))
	}
}

// expectHarm checks the beginning of the first reason. An empty want stands for no harmful setting.
func expectHarm(t *testing.T, want string, set ...render.Manifest) {
	t.Helper()
	objections := ListHarmfulSettings(set, ReadRenderedFile)
	if (len(objections) == 0) != (want == "") || (want != "" && !strings.HasPrefix(objections[0].Reason, want)) {
		t.Errorf("got %q, want %q", objections, want)
	}
	for _, o := range objections {
		if strings.Contains(o.String(), "VALUE") {
			t.Errorf("the objection quotes a value: %s", o)
		}
	}
}

func parsePod(t *testing.T, name, spec string) render.Manifest {
	t.Helper()
	m, err := render.Parse(name+".yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: "+name+", namespace: kube-system}\nspec:\n"+spec))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// podWithFiles returns a Pod that mounts files from the repository at /config, and the host's /host. Commas separate the flags.
func podWithFiles(t *testing.T, name, program, flags string, files ...configmap.File) render.Manifest {
	t.Helper()
	dir := configmap.Directory{Files: files}
	m := parsePod(t, name, "  containers: [{name: c, image: i, command: ["+program+", "+flags+"], "+
		"volumeMounts: [{name: v, mountPath: /config}, {name: host, mountPath: /host}]}]\n"+
		"  volumes: [{name: v, hostPath: {path: "+dir.Path()+"}}, {name: host, hostPath: {path: /host}}]")
	m.Volumes = []configmap.Directory{dir}
	return m
}

// withArguments returns an API server whose arguments may contain spaces.
func withArguments(t *testing.T, arguments ...string) render.Manifests {
	t.Helper()
	return render.Manifests{podWithFiles(t, "api", apiServer, strings.Join(arguments, ", "))}
}

func stackedNode(t *testing.T, memberFlags, serverFlags string) render.Manifests {
	t.Helper()
	return append(render.Manifests{podWithFlags(t, "etcd", etcd, "3.6.16", memberFlags)}, apiServerWithFlags(t, serverFlags)...)
}
