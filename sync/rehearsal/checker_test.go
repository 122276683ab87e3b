package rehearsal

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// The checks run against real components in the end-to-end tests. These tests cover the decisions around them.

// unhealthy is the fault of an API server that lacks its KMS plugin.
const unhealthy = "unhealthy"

// scriptedCluster is a machine whose port leads to a scripted API server, which plays both the real and the temporary one.
type scriptedCluster struct {
	*machine
	server *httptest.Server
	// files is a directory on the host that the components mount at /files.
	files string
	// faults lists the check that fails in each temporary control plane, in the order in which they start.
	faults []string
	// memoryAfterStart is the available memory once a temporary API server runs.
	memoryAfterStart uint64

	mutex    sync.Mutex
	ports    int
	requests []string
	// hasBinding is true once the ordinary user has got its role from a server with the fault failsOpen.
	hasBinding bool
	// mounted holds the generated files of each temporary container.
	mounted map[string]map[string]string
	pods    []*corev1.Pod
}

func (c *scriptedCluster) FreePort() (int, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.ports++
	return c.server.Listener.Addr().(*net.TCPAddr).Port, nil
}

func (c *scriptedCluster) AvailableMemory() (uint64, error) {
	if len(c.started) > 0 {
		return c.memoryAfterStart, nil
	}
	return c.memory, nil
}

// hasStarted records a temporary Pod with its generated files.
func (c *scriptedCluster) hasStarted(_ context.Context, m render.Manifest) bool {
	c.pods = append(c.pods, m.Pod)
	name := m.Pod.Spec.Containers[0].Name
	dir := findVolume(m.Pod, "perch-rehearsal-"+name).HostPath.Path
	entries, err := os.ReadDir(dir)
	c.mounted[name] = map[string]string{}
	for _, entry := range entries {
		data, _ := os.ReadFile(filepath.Join(dir, entry.Name())) // An empty file fails the test.
		c.mounted[name][entry.Name()] = string(data)
	}
	return err == nil
}

func findVolume(pod *corev1.Pod, name string) corev1.Volume {
	return pod.Spec.Volumes[slices.IndexFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == name })]
}

func (c *scriptedCluster) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.requests = append(c.requests, request.Method+" "+request.URL.Path)
	fault := ""
	if c.ports <= len(c.faults) {
		fault = c.faults[c.ports-1]
	}
	body := "{}"
	status := c.authorize(fault, request.URL.Path)
	switch path := request.URL.Path; {
	case status != 0:
		w.WriteHeader(status)
	case strings.HasSuffix(path, "/secrets") && fault != CheckAuthorization:
		w.WriteHeader(http.StatusForbidden)
	case strings.HasSuffix(path, "/pods") && request.Method == http.MethodPost && admissionFaults[fault] != 0:
		w.WriteHeader(admissionFaults[fault])
		body = fmt.Sprintf(`{"message": %q}`, fault)
	case strings.HasSuffix(path, "/pods") && request.URL.Query().Has("dryRun"):
		body = admitPod(fault)
	case path == "/api/v1/nodes" && request.URL.Query().Has("dryRun") && fault != CheckNodeRestriction:
		w.WriteHeader(http.StatusForbidden)
	case path == "/healthz" && fault == unhealthy:
		w.WriteHeader(http.StatusInternalServerError)
	case path == "/api" && fault == CheckNewTokens:
		w.WriteHeader(http.StatusUnauthorized)
	case request.URL.Query().Get("labelSelector") == misfitLabel:
		body = listMisfits(fault)
	case strings.HasSuffix(path, "/pods/"+objectName) && fault != CheckScheduling:
		body = `{"spec": {"nodeName": "cp-1"}}`
	}
	_, _ = io.WriteString(w, body)
}

const schedulerYAML = `apiVersion: v1
kind: Pod
metadata: {name: kube-scheduler, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: main
    image: registry.k8s.io/kube-scheduler:v1.37.2
    command: [kube-scheduler, --kubeconfig=/files/client.conf, --v=1]
    volumeMounts: [{name: files, mountPath: /files}]
  volumes: [{name: files, hostPath: {path: "FILES"}}]
`

func newScriptedCluster(t *testing.T, faults ...string) (*Rehearser, *scriptedCluster) {
	t.Helper()
	r, m := newRehearser(t)
	m.running = []string{controlplane.Scheduler, controlplane.ControllerManager}
	c := &scriptedCluster{machine: m, files: t.TempDir(), faults: faults, memoryAfterStart: m.memory, mounted: map[string]map[string]string{}}
	c.server = httptest.NewUnstartedServer(c)
	c.server.Config.ErrorLog = log.New(io.Discard, "", 0) // No root CA is published, so that check fails its handshake.
	c.server.StartTLS()
	t.Cleanup(c.server.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.server.Certificate().Raw})
	c.writeKubeconfig("kubelet.conf", kubeconfig.Cluster{Server: c.server.URL, CertificateAuthorityData: authority}, kubeconfig.User{Token: "kubelet"})
	c.writeKubeconfig("client.conf", kubeconfig.Cluster{Server: "https://real.example:6443", ProxyURL: "http://proxy.example"}, kubeconfig.User{TokenFile: "token"})
	r.Host = c
	r.Cluster = &Cluster{
		NodeName: "cp-1",
		NewKubeletClient: func(serverURL string) (kubeapi.Client, error) {
			return kubeapi.NewKubeletClient(filepath.Join(c.files, "kubelet.conf"), "", serverURL)
		},
		HasStarted: c.hasStarted,
	}
	r.RealVolumes = volumes.New(t.TempDir())
	return r, c
}

func (c *scriptedCluster) writeKubeconfig(name string, cluster kubeconfig.Cluster, user kubeconfig.User) {
	data, err := kubeconfig.Encode(cluster, user)
	if err != nil {
		c.t.Fatal(err)
	}
	c.writeFile(name, string(data))
}

func (c *scriptedCluster) writeFile(name, content string) {
	if err := os.WriteFile(filepath.Join(c.files, name), []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// newChange returns a change of the given manifests on a node with etcd, an API server and a scheduler.
func (c *scriptedCluster) newChange(incoming ...render.Manifest) Change {
	installed := render.Manifests{parse(c.t, etcdYAML), parse(c.t, apiServerYAML), c.parseClient()}
	return Change{Incoming: incoming, Installed: installed, Resulting: slices.Concat(incoming, installed)}
}

func (c *scriptedCluster) parseClient(replacements ...string) render.Manifest {
	return parse(c.t, schedulerYAML, append(replacements, "FILES", c.files)...)
}

// runChecks returns the first result of a change. Timeouts take no real time.
func runChecks(t *testing.T, r *Rehearser, change Change) (result Result) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		results, err := r.Run(t.Context(), change)
		if err != nil {
			t.Fatal(err)
		}
		result = results[0]
	})
	wantNoFiles(t, r)
	return result
}

func wantResult(t *testing.T, result Result, verdict temppod.Verdict, message string) {
	t.Helper()
	if result.Verdict != verdict || !strings.Contains(result.Message, message) {
		t.Errorf("result = %s: %s, want %s: %s", result.Verdict, result.Message, verdict, message)
	}
}

func TestRehearser_TellsIfItHasMissedTheCluster(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		r, c := newScriptedCluster(t)
		if isDown {
			c.writeFile("kubelet.conf", "")
		}
		if result := runChecks(t, r, c.newChange(parse(t, apiServerYAML, "--v=2", "--v=3"))); result.HasMissedCluster != isDown {
			t.Errorf("HasMissedCluster = %t, want %t: %s", result.HasMissedCluster, isDown, result.Message)
		}
	}
}

func TestRehearser_RefusesOnlyRegressions(t *testing.T) {
	const denied, slow = CheckNewTokens, CheckScheduling
	for name, tt := range map[string]struct {
		faults       []string
		verdict      temppod.Verdict
		message      string
		wantAttempts int
	}{
		"a working control plane starts once":       {nil, temppod.Passed, "became ready", 1},
		"a definite failure needs no repetition":    {[]string{denied}, temppod.Failed, "check new-tokens failed: the API server rejects a token that it has just issued; new Pods", 2},
		"a failure from before says nothing":        {[]string{denied, denied}, temppod.Inconclusive, "new-tokens, because it fails with the current manifests too", 2},
		"a timeout from before says nothing":        {[]string{slow, slow}, temppod.Inconclusive, "could not be repeated with the current manifests", 2},
		"a single timeout is not a failure":         {[]string{slow}, temppod.Passed, "became ready", 3},
		"a timeout that recurs refuses":             {[]string{slow, "", slow}, temppod.Failed, "check scheduling failed: a Pod got no node, in two attempts", 3},
		"another old failure excuses no regression": {[]string{denied, slow}, temppod.Failed, "check new-tokens failed", 2},
	} {
		t.Run(name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			wantResult(t, runChecks(t, r, c.newChange(parse(t, apiServerYAML, "--v=2", "--v=3"))), tt.verdict, tt.message)
			if c.ports != tt.wantAttempts {
				t.Errorf("%d control planes have started, want %d", c.ports, tt.wantAttempts)
			}
		})
	}
	t.Run("a timeout does not refuse an API server that may need another Pod of the commit", func(t *testing.T) {
		r, c := newScriptedCluster(t, slow, "", slow)
		wantResult(t, runChecks(t, r, c.newChange(parse(t, apiServerYAML), parse(t, pluginYAML))), temppod.Inconclusive, "lack of a container")
	})
	for verdict, faults := range map[temppod.Verdict][]string{temppod.Passed: {slow}, temppod.Failed: {slow, "", slow}} {
		t.Run(fmt.Sprintf("a client that exits in the attempts %q has %s", faults, verdict), func(t *testing.T) {
			r, c := newScriptedCluster(t, faults...)
			c.exits = map[string]kubelet.Exit{controlplane.Scheduler: {Code: 1, Log: "Error: leaderelection lost\n"}}
			result := runChecks(t, r, c.newChange(c.parseClient()))
			if result.Verdict != verdict || (result.Output == "leaderelection lost") != (verdict == temppod.Failed) {
				t.Errorf("result = %+v, want %s, and the output only for a failure", result, verdict)
			}
		})
	}
	t.Run("an override turns off only its check", func(t *testing.T) {
		r, c := newScriptedCluster(t, denied)
		change := c.newChange(parse(t, apiServerYAML))
		change.OverriddenChecks = []string{denied}
		wantResult(t, runChecks(t, r, change), temppod.Passed, "skipped new-tokens, because the fleet file overrides it")
		c.ports = 0
		change.OverriddenChecks = []string{slow}
		wantResult(t, runChecks(t, r, change), temppod.Failed, "check new-tokens failed")
	})
}

func TestRehearser_CopiesNothingBeforeDenial(t *testing.T) {
	for fault, wantCopy := range map[string]bool{"": true, CheckAuthorization: false} {
		t.Run("fault "+fault, func(t *testing.T) {
			r, c := newScriptedCluster(t, fault)
			change := c.newChange(parse(t, apiServerYAML))
			change.OverriddenChecks = []string{CheckAuthorization, CheckKubeletCredential} // The latter also gets the Node.
			runChecks(t, r, change)
			read := slices.Index(c.requests, "GET /api/v1/nodes/cp-1")
			if (read >= 0) != wantCopy || (wantCopy && read < slices.Index(c.requests, "GET /api/v1/namespaces/kube-system/secrets")) {
				t.Errorf("requests = %q, want a copy of the Node after the denial: %t", c.requests, wantCopy)
			}
		})
	}
}

func TestRehearser_ReportsChecksThatCannotRun(t *testing.T) {
	t.Run("with little memory, the API server is rehearsed alone", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		c.memoryAfterStart = 320<<20 - 1
		wantResult(t, runChecks(t, r, c.newChange(parse(t, apiServerYAML))), temppod.Inconclusive, "scheduling, because the API server was rehearsed alone: the node is full")
		if len(c.pods) > 0 {
			t.Errorf("a client has started: %v", c.pods[0].Name)
		}
	})
	t.Run("a controller manager does not start on an API server without its KMS plugin", func(t *testing.T) {
		r, c := newScriptedCluster(t, unhealthy)
		change := c.newChange(c.parseClient("kube-scheduler", controlplane.ControllerManager))
		wantResult(t, runChecks(t, r, change), temppod.Passed, "skipped controllers, root-ca, because kube-controller-manager needs a healthy API server")
	})
	t.Run("with an external etcd, the probes need its image", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		change := c.newChange(c.parseClient("kube-scheduler", controlplane.Scheduler))
		change.Installed = change.Installed[1:]
		wantResult(t, runChecks(t, r, change), temppod.Inconclusive, "no verdict on scheduling, because etcd does not run on this node, and etcd.image is not set")
		r.EtcdImage = "registry.example/store:1"
		if results := runChecks(t, r, change); strings.Contains(fmt.Sprint(results), "scheduling, because") {
			t.Errorf("with an image, the check still has no verdict: %+v", results)
		}
	})
	t.Run("a node that ignores its external etcd skips the probes", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		r.Cluster.IgnoresEtcd = true
		change := c.newChange(parse(t, apiServerYAML))
		change.Installed = change.Installed[1:]
		wantResult(t, runChecks(t, r, change), temppod.Passed,
			"skipped authorization, authorizers, kubelet-credential, kubelet-connection, new-tokens, probes, new-pods, controllers, scheduling, root-ca, because etcd does not run on this node")
	})
}

func TestRehearser_ClientsCannotReachTheRealCluster(t *testing.T) {
	const outward = "--master, 'https://real.example', --authentication_kubeconfig=/files/client.conf, --secure-port=10259"
	wantIsolation := func(t *testing.T, c *scriptedCluster, name string) controlplane.Settings {
		t.Helper()
		container := findContainer(t, c.pods[0], name)
		everything := fmt.Sprint(container.Command, c.mounted[name])
		for _, forbidden := range []string{"https://real.example", "proxy.example", "extender.example", "/files/client.conf", "/files/ca", "10259"} {
			if strings.Contains(everything, forbidden) {
				t.Errorf("%s still knows %s: %s", name, forbidden, everything)
			}
		}
		if strings.Contains(everything, "--master") {
			t.Errorf("%s would expect a certificate for 127.0.0.1, which kubeadm does not issue: %s", name, container.Command)
		}
		config, _ := kubeconfig.Parse([]byte(c.mounted[name]["kubeconfig"]))
		cluster, user, err := config.Current()
		if err != nil || cluster.Server != c.server.URL || cluster.TLSServerName != "real.example" || user.TokenFile != "/files/token" {
			t.Errorf("kubeconfig = %+v, %+v, %v", cluster, user, err)
		}
		if c.pods[0].Spec.ActiveDeadlineSeconds == nil {
			t.Errorf("the Pod does not end: %+v", c.pods[0].Spec)
		}
		return controlplane.ParseSettings(container)
	}
	t.Run("a scheduler loses its server and its extenders", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		c.writeFile("scheduler.yaml", "clientConnection: {kubeconfig: /files/client.conf, qps: 7}\nextenders: [{urlPrefix: 'http://extender.example'}]\nparallelism: 3\n")
		wantResult(t, runChecks(t, r, c.newChange(c.parseClient("--v=1", outward+", --config=/files/scheduler.yaml"))), temppod.Passed, "")
		flags := wantIsolation(t, c, controlplane.Scheduler)
		var config struct {
			ClientConnection struct{ QPS int }
			Parallelism      int
		}
		err := json.Unmarshal([]byte(c.mounted[controlplane.Scheduler][filepath.Base(flags.Get("config"))]), &config)
		if err != nil || config.ClientConnection.QPS != 7 || config.Parallelism != 3 {
			t.Errorf("configuration = %+v, %v; want the other settings to be kept", config, err)
		}
	})
	t.Run("a controller manager gets a throwaway CA", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		signing := ", --cluster-signing-key-file=/files/ca.key, --cluster-signing-kubelet-client-key-file=/files/ca.key"
		runChecks(t, r, c.newChange(c.parseClient("kube-scheduler", controlplane.ControllerManager, "--v=1", outward+signing)))
		key := wantIsolation(t, c, controlplane.ControllerManager).Get("cluster-signing-key-file")
		if !strings.Contains(c.mounted[controlplane.ControllerManager][filepath.Base(key)], "PRIVATE KEY") {
			t.Errorf("--cluster-signing-key-file=%s is not a generated key", key)
		}
	})
	t.Run("a controller manager with a cloud provider does not start", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		result := runChecks(t, r, c.newChange(c.parseClient("kube-scheduler", controlplane.ControllerManager, "--v=1", "--cloud-provider=gce")))
		if wantResult(t, result, temppod.Passed, "skipped controllers, root-ca"); len(c.pods) > 0 {
			t.Errorf("a client has started: %v", c.pods[0].Name)
		}
	})
}

func TestRehearser_RefusesAnUnusableSchedulerConfiguration(t *testing.T) {
	for content, want := range map[string]string{
		"parallelism: 3\n":                 "lacks clientConnection.kubeconfig",
		"clientConnection: null\n":         "lacks clientConnection.kubeconfig",
		"parallelism: 3\nparallelism: 4\n": "is malformed",
	} {
		t.Run(content, func(t *testing.T) {
			r, c := newScriptedCluster(t)
			c.writeFile("scheduler.yaml", content)
			wantResult(t, runChecks(t, r, c.newChange(c.parseClient("--v=1", "--config=/files/scheduler.yaml"))), temppod.Failed, want)
		})
	}
}

func TestRehearser_DoesNotRefuseACostlySchedulerConfiguration(t *testing.T) {
	r, c := newScriptedCluster(t)
	c.writeFile("scheduler.yaml", "a: &a "+strings.Repeat("x", 100_000)+"\nb: ["+strings.Repeat("*a, ", 10_000)+"]")
	change := c.newChange(c.parseClient("--v=1", "--config=/files/scheduler.yaml"))
	change.Resulting = change.Resulting[:len(change.Resulting)-1] // The new scheduler replaces the installed one.
	result := runChecks(t, r, change)
	if text := fmt.Sprint(result); result.Verdict == temppod.Failed || !strings.Contains(text, "too costly to decode") {
		t.Errorf("got %s, want no failure, and the reason why the scheduler was not started", text)
	}
}

func TestRehearser_KeepsTheAdministratorsTokenOutOfTheManifest(t *testing.T) {
	r, c := newScriptedCluster(t)
	c.writeFile("tokens.csv", "real,ada,1")
	server := parse(t, apiServerYAML, "/etc/kubernetes/pki", c.files, "--v=2", "--token-auth-file=/pki/tokens.csv")
	pods, _ := r.planTests(r.newEnvironment(c.newChange(server), nil))
	others, _ := r.planTests(r.newEnvironment(c.newChange(server), nil))
	token := pods[0].Access.Admin.Token
	tokens := string(pods[0].Volumes[0].Files[0].Data)
	if token == others[0].Access.Admin.Token || strings.Contains(string(pods[0].Manifest.Data), token) {
		t.Errorf("the token %s is predictable, or in the manifest", token)
	}
	if !strings.HasPrefix(tokens, "real,ada,1\n"+token+",") {
		t.Errorf("token file = %q, want the real tokens and the administrator", tokens)
	}
}

func TestRehearser_KeepsNodeRestriction(t *testing.T) {
	restricted := parse(t, apiServerYAML, "--v=2", "--enable-admission-plugins=NodeRestriction")
	t.Run("its loss is refused", func(t *testing.T) {
		r, c := newScriptedCluster(t, CheckNodeRestriction)
		change := c.newChange(parse(t, apiServerYAML))
		change.Installed[1] = restricted
		wantResult(t, runChecks(t, r, change), temppod.Failed, "check node-restriction failed")
	})
	t.Run("a cluster without it is not delayed", func(t *testing.T) {
		r, c := newScriptedCluster(t, CheckNodeRestriction, CheckNodeRestriction)
		wantResult(t, runChecks(t, r, c.newChange(parse(t, apiServerYAML))), temppod.Passed, "skipped node-restriction")
		if c.ports != 1 {
			t.Errorf("%d control planes have started, want 1", c.ports)
		}
	})
}

func TestRehearser_ChecksOnlyTheDefaultScheduler(t *testing.T) {
	r, c := newScriptedCluster(t)
	c.writeFile("binpack.yaml", "clientConnection: {kubeconfig: /files/client.conf}\nprofiles: [{schedulerName: binpack}]\n")
	second := c.parseClient("name: kube-scheduler", "name: binpack", "--v=1", "--config=/files/binpack.yaml")
	if result := runChecks(t, r, c.newChange(second)); result.Verdict != temppod.Passed || len(result.Checks) > 0 {
		t.Errorf("result = %+v, want a pass without checks", result)
	}
	wantResult(t, runChecks(t, r, c.newChange(parse(t, apiServerYAML), second)), temppod.Passed, "")
	if len(c.pods) != 1 || !strings.HasPrefix(c.pods[0].Name, "kube-scheduler") {
		t.Errorf("clients = %v, want the default scheduler", c.pods)
	}
}

func TestRehearser_APIServerCallsNoStaticWebhooks(t *testing.T) {
	const disabled = "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook --enable-admission-plugins=NodeRestriction "
	for plugin, isDisabled := range map[string]bool{
		"{name: ValidatingAdmissionWebhook, configuration: {staticManifestsDir: /a}}": true,
		"{name: MutatingAdmissionWebhook, path: static.yaml}":                         true,
		"{name: MutatingAdmissionWebhook, path: /in/the/image.yaml}":                  true,
		"{name: MutatingAdmissionWebhook, configuration: {kubeConfigFile: /a}}":       false,
		"{name: ValidatingAdmissionPolicy, path: static.yaml}":                        false,
	} {
		t.Run(plugin, func(t *testing.T) {
			r, c := newScriptedCluster(t)
			c.writeFile("admission.yaml", "plugins: ["+plugin+"]\n")
			c.writeFile("static.yaml", "staticManifestsDir: /a\n")
			server := newComponent(t, controlplane.APIServer, "--admission-control-config-file=@admission.yaml --enable-admission-plugins=NodeRestriction,MutatingAdmissionWebhook", c.files)
			pods, _ := r.planTests(r.newEnvironment(c.newChange(server), nil))
			if command := strings.Join(findContainer(t, pods[0].Object, controlplane.APIServer).Command, " "); strings.Contains(command, disabled) != isDisabled {
				t.Errorf("command = %q, want the webhook plugins to be disabled: %t", command, isDisabled)
			}
		})
	}
}

func TestRehearser_CopiesTheNodeBeforeTheControllerManagerStarts(t *testing.T) {
	r, c := newScriptedCluster(t)
	hasNode := false
	r.Cluster.HasStarted = func(ctx context.Context, m render.Manifest) bool {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		// The request for /healthz is the last one before the manifest is written.
		hasNode = slices.Contains(c.requests[:slices.Index(c.requests, "GET /healthz")], "POST /api/v1/nodes")
		return c.hasStarted(ctx, m)
	}
	if runChecks(t, r, c.newChange(c.parseClient("kube-scheduler", controlplane.ControllerManager))); !hasNode {
		t.Error("the controller manager has started without the Node")
	}
}

func TestRehearser_RefusesAMissingKubeconfigThatItDrops(t *testing.T) {
	for port, verdict := range map[string]temppod.Verdict{"10259": temppod.Failed, "0": temppod.Passed} {
		r, c := newScriptedCluster(t)
		c.missing = []string{filepath.Join(c.files, "typo.conf")}
		scheduler := c.parseClient("--v=1", "--authorization-kubeconfig=/files/typo.conf, --secure-port="+port)
		wantResult(t, runChecks(t, r, c.newChange(scheduler)), verdict, "")
	}
}
