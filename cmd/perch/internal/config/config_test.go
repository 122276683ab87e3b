package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/packaging"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// loadWith writes a configuration and the files that it names, and loads it. FILES in it is their folder.
func loadWith(t *testing.T, content string, files map[string]string) (AgentConfiguration, string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, data := range files {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(strings.ReplaceAll(data, "FILES", dir)), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "perch.yaml")
	content = "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\n" + strings.ReplaceAll(content, "FILES", dir)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(path)
	return c, dir, err
}

const kubeadmKubelet = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodPath: /etc/kubernetes/manifests
healthzBindAddress: 127.0.0.1
healthzPort: 10248
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
aFieldOfAnotherVersion: true
`

func TestSettingsOfTheKubeletAreDefaults(t *testing.T) {
	for _, c := range []struct {
		name, config string
		files        map[string]string
		want         func(AgentConfiguration, string) map[string]string // got by name of what is wanted
	}{
		{name: "kubeadm's node", config: "source: {url: /x}\nkubelet: {config: FILES/config.yaml, flags: [FILES/flags]}\n",
			files: map[string]string{"config.yaml": kubeadmKubelet,
				"flags": "KUBELET_KUBEADM_ARGS=\"--hostname-override=CP-1 --root-dir=/data/kubelet --pod-infra-container-image=x\"\n"},
			want: func(c AgentConfiguration, _ string) map[string]string {
				return map[string]string{"/etc/kubernetes/manifests": c.Kubelet.StaticPodPath, "http://127.0.0.1:10248/healthz": c.Kubelet.Healthz,
					"/data/kubelet": c.Kubelet.RootDir, "cp-1": c.Node.Name, "unix:///run/containerd/containerd.sock": c.Runtime.Endpoint,
					"main": c.Source.Ref, "@every 30s": c.Source.Schedule, "5m0s": c.Health.Deadline.Duration.String(), "30s": c.Health.Soak.Duration.String(),
					"false": strconv.FormatBool(c.Etcd.AllowBootstrap)}
			}},
		{name: "flags win over the file and a later file over an earlier one",
			config: "source: {url: /x}\nkubelet: {config: FILES/config.yaml, flags: [FILES/a, FILES/missing, FILES/b]}\n",
			files: map[string]string{"config.yaml": kubeadmKubelet,
				"a": "# comment\nX=\"--pod-manifest-path /from/a --healthz-port=1\"\n", "b": "KUBELET_EXTRA_ARGS='--healthz-port=2 --healthz-bind-address=0.0.0.0 --hostname-override=b'\n"},
			want: func(c AgentConfiguration, _ string) map[string]string {
				return map[string]string{"/from/a": c.Kubelet.StaticPodPath, "http://127.0.0.1:2/healthz": c.Kubelet.Healthz, "b": c.Node.Name}
			}},
		{name: "what is set here wins over both",
			config: "source: {url: /x}\nnode: {name: mine}\nruntime: {endpoint: \"unix:///r\"}\nkubelet: {config: FILES/config.yaml, flags: [FILES/flags], staticPodPath: /s, healthz: \"http://127.0.0.1:9/h\", rootDir: /r}\n",
			files:  map[string]string{"config.yaml": kubeadmKubelet, "flags": "X=\"--hostname-override=b --root-dir=/b --pod-manifest-path=/b\"\n"},
			want: func(c AgentConfiguration, _ string) map[string]string {
				return map[string]string{"mine": c.Node.Name, "unix:///r": c.Runtime.Endpoint, "/s": c.Kubelet.StaticPodPath, "http://127.0.0.1:9/h": c.Kubelet.Healthz, "/r": c.Kubelet.RootDir}
			}},
		{name: "an older kubelet is asked over https once there is a certificate",
			config: "source: {url: /x}\nkubelet: {config: FILES/config.yaml, flags: [FILES/flags], api: {clientCertificate: /c.pem}}\n",
			files:  map[string]string{"config.yaml": kubeadmKubelet + "port: 10251\n", "flags": "X=\"--node-ip=192.0.2.7\"\n"},
			want: func(c AgentConfiguration, _ string) map[string]string {
				return map[string]string{"https://127.0.0.1:10251": c.Kubelet.API.URL, "/c.pem": c.Kubelet.API.ClientKey, "192.0.2.7": c.Kubelet.NodeIP, "heal": c.Drift}
			}},
		{name: "a relative path is relative to the kubelet's file", config: "source: {url: /x}\nkubelet: {config: FILES/config.yaml}\n",
			files: map[string]string{"config.yaml": "staticPodPath: manifests\n"},
			want: func(c AgentConfiguration, dir string) map[string]string {
				return map[string]string{filepath.Join(dir, "manifests"): c.Kubelet.StaticPodPath, "http://127.0.0.1:10248/healthz": c.Kubelet.Healthz}
			}},
		{name: "no kubelet is needed where nothing is asked of it", config: "source: {url: /x}\nhealth: {mode: none}\nkubelet: {config: FILES/none, staticPodPath: /s}\n",
			want: func(c AgentConfiguration, _ string) map[string]string {
				return map[string]string{"/s": c.Kubelet.StaticPodPath}
			}},
	} {
		t.Run(c.name, func(t *testing.T) {
			config, dir, err := loadWith(t, c.config, c.files)
			if err != nil {
				t.Fatal(err)
			}
			for want, got := range c.want(config, dir) {
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
		})
	}
}

func TestEveryMistakeIsNamedAtOnceWithItsLine(t *testing.T) {
	for _, c := range []struct {
		name, config string
		want         []string
	}{
		{"no source", "node: {name: a}\n", []string{"source.url: is required", "kubelet.config: read kubelet configuration"}},
		{"unknown and mis-cased fields", "source: {url: /x, urll: /y}\nHealth: {}\n", []string{"line 3: source.urll: unknown field", "line 4: Health"}},
		{"what other tools call otherwise", "source: {repo: /x, branch: main, auth: {token: x}}\nhealth: none\n",
			[]string{"line 3: source.repo: unknown field; use url to specify the repository", "line 3: source.branch: unknown field; use ref to select a branch", "line 3: source.auth.token: unknown field", "tokenFile",
				"line 4: health: must be a mapping, got a string; use health: {mode: none}"}},
		{"a key twice", "source: {url: /x}\nsource: {url: /y}\n", []string{"line 4: source: duplicate"}},
		{"values", "source:\n  url: /x\n  schedule: nonsense\n  timeout: -1s\nhealth: {mode: some, deadline: -1s, apiServer: here}\nruntime: {endpoint: /r}\nstate: {dir: relative}\nnode: {labels: {\"bad key!\": x}}\n",
			[]string{"line 5: source.schedule", "line 6: source.timeout: must not be negative, got -1s", "line 7: health.mode", "line 7: health.deadline", "line 7: health.apiServer", "line 8: runtime.endpoint", "line 9: state.dir", "line 10: node"}},
		{"what goes with an older kubelet", "source: {url: /x}\ndrift: mend\nkubelet:\n  nodeIP: here\n  api: {url: \"https://127.0.0.1:10250\", clientKey: k}\n",
			[]string{"line 4: drift", "line 6: kubelet.nodeIP", "kubelet.api.clientCertificate: is required", "line 7: kubelet.api.clientKey: must be an absolute path"}},
		{"what to follow, and whom to trust", "source:\n  url: https://ada:hunter2@h/x\n  semver: newest\n  history: sometimes\n  minimumCommit: abc\n  jitter: -1s\n  mirrors: [{url: nowhere}]\n  verify: {mode: maybe}\n  limits: {files: -1}\n  alarms: {age: -1h}\n",
			[]string{"line 4: source.url", "passwordFile", "line 5: source.semver", "line 6: source.history", "line 7: source.minimumCommit", "line 8: source.jitter",
				"line 9: source.mirrors[0].url", "line 10: source.verify.mode", "line 11: source.limits.files", "line 12: source.alarms.age"}},
		{"metrics that others could read, or that nobody reads", "source: {url: /x}\nmetrics:\n  listen: 0.0.0.0:9435\n  textfile: /var/lib/node_exporter/perch.txt\n",
			[]string{"line 5: metrics.listen: is \"0.0.0.0:9435\", which other machines can reach", "127.0.0.1:9435", "line 6: metrics.textfile", "perch.prom"}},
		{"whom to tell", "source: {url: /x}\nnotifications:\n- {format: xml, events: [Confirmed, Melted], timeout: -1s}\n- {url: \"http://hooks.example.com\", secretFile: a/b}\n- {url: \"https://ada:hunter2@h\"}\n- {url: \"https://h/1\", urlFile: /u}\n- {url: \"https://h/2\"}\n- {url: \"https://h/2\", events: [Stale]}\n- {url: h, bearerTokenFile: ./t, caFile: ../c, timeout: 2m}\nkubernetes: {kubeconfig: kube/config}\n",
			[]string{"line 5: notifications[0]: must set url", "line 5: notifications[0].format: is \"xml\"", "line 5: notifications[0].events[1]: is \"Melted\"", "line 5: notifications[0].timeout: is -1s",
				"line 6: notifications[1].url: must use https", "line 6: notifications[1].secretFile: must be an absolute path", "line 7: notifications[2].url: must not contain a username or password", "line 8: notifications[3].urlFile: must not be set together",
				"line 10: notifications[5]: duplicates target [4]", "line 11: notifications[6].url: must be a URL", "line 11: notifications[6].bearerTokenFile", "line 11: notifications[6].caFile", "line 11: notifications[6].timeout: is 2m0s",
				"line 12: kubernetes.kubeconfig: must be an absolute path"}},
		{"too many to tell", "source: {url: /x}\nnotifications: [" + strings.Repeat("{url: \"https://h\"}, ", 17) + "]\n", []string{"line 4: notifications: has 17 targets, must have at most 16"}},
		{"several mistakes in the source", "source:\n  url: \"https:/ada:hunter2@git.example.com/fleet.git \"\n  auth: {sshKeyFile: /k, tokenFile: t/x}\n  ref: \" a..b\"\n  tag: v1\n" +
			"  mirrors: [{url: \"http:/h/x\", auth: {sshKeyFile: /k, tokenFile: t/x}}]\n  schedule: nonsense\n",
			[]string{"line 3: source: only one of ref, tag, semver and commit", "line 4: source.url: must not have leading or trailing whitespace", "line 4: source.url: scheme must be followed by", "line 4: source.url: url \"https://xxxxx@git.example.com/fleet.git\": must not contain a password",
				"line 6: source.ref: must not have leading or trailing whitespace", "line 6: source.ref: ref \"a..b\" is not a valid branch name",
				"line 8: source.mirrors[0].url: scheme must be followed by", "line 8: source.mirrors[0].auth.sshKeyFile: must not be set for an http URL", "line 8: source.mirrors[0].auth.tokenFile: must be an absolute path", "line 9: source.schedule"}},
		{"two things to follow", "source: {url: /x, ref: main, tag: v1}\n", []string{"line 3: source: only one of ref, tag, semver and commit"}},
		{"wrong types", "source: {url: [1]}\nhealth: {soak: soon}\n", []string{"line 3: source.url", "line 4: health.soak"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, dir, err := loadWith(t, c.config, nil)
			if err == nil {
				t.Fatal("no error")
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q is missing in\n%v", want, err)
				}
			}
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("a password is shown: %v", err)
			}
			if !strings.Contains(err.Error(), filepath.Join(dir, "perch.yaml")) {
				t.Errorf("the file is not named: %v", err)
			}
		})
	}
}

// The packaged sample is true: every setting in a comment exists and has the default that it names.
func TestTheSampleIsTrue(t *testing.T) {
	data := []byte(packaging.Configuration)
	all := uncommented(data)
	var short, long AgentConfiguration
	if err := strictyaml.Decode(data, &short); err != nil {
		t.Error(err)
	}
	if err := strictyaml.Decode(all, &long); err != nil {
		t.Fatalf("%v in\n%s", err, all)
	}
	short.setDefaults()
	if short.Source.URL != "" {
		t.Errorf("the packages would make every node follow %s", short.Source.URL)
	}
	named := long
	named.Source.URL, named.Node.Labels = "", nil
	named.Node.Vars = nil
	named.Kubelet.StaticPodPath, named.Kubelet.Healthz, named.Kubelet.RootDir, named.Runtime.Endpoint, named.Health.APIServer = "", "", "", "", ""
	named.Kubelet.NodeIP, named.Kubelet.API = "", kubelet.APIConfig{}
	named.Source.Semver, named.Source.Auth, named.Source.Mirrors, named.Webhook, named.Metrics = "", access.Config{}, nil, webhook.Config{}, monitor.Config{}
	named.Notifications, named.Kubernetes.Kubeconfig, named.Secrets = nil, "", Secrets{}
	named.Kubernetes.Identity = ""
	named.Backup = short.Backup // The section has no defaults.
	named.Etcd.Etcdutl, named.Etcd.Image = "", ""
	named.Kubernetes.Servers = nil
	named.Kubelet.KubeconfigPath = ""
	// The default is neither true nor false, so the sample shows an example.
	named.Runtime.InterruptAPIServer = nil
	named.Kubernetes.Coordination = "" // its default depends on the kubeconfig
	named.Etcd.Endpoint, named.Etcd.CertificateAuthority, named.Etcd.ClientCertificate, named.Etcd.ClientKey = "", "", "", ""
	named.Source.Verify, named.Source.Limits = short.Source.Verify, short.Source.Limits
	if !reflect.DeepEqual(short, named) {
		t.Errorf("the defaults are\n%+v, the sample names\n%+v", short, named)
	}
	if limits := (gitsrc.Limits{FetchBytes: gitsrc.DefaultFetchBytes, Objects: gitsrc.DefaultObjects, ObjectBytes: gitsrc.DefaultObjectBytes,
		FileBytes: gitsrc.DefaultFileBytes, Files: gitsrc.DefaultFiles, TotalBytes: gitsrc.DefaultTotalBytes}); long.Source.Limits != limits {
		t.Errorf("the limits are\n%+v, the sample names\n%+v", limits, long.Source.Limits)
	}
	if long.Kubelet.RootDir == "" || long.Health.APIServer == "" || long.State.Dir == "" || len(long.Kubelet.Flags) != 4 ||
		long.Source.Auth.GitHubApp == nil || len(long.Source.Mirrors) != 1 || long.Source.Verify.AllowedSigners == "" || long.Webhook.Listen == "" ||
		long.Metrics.Listen == "" || long.Metrics.Textfile == "" || len(long.Notifications) != 1 || long.Notifications[0].Timeout.Duration != 10*time.Second ||
		len(long.Notifications[0].Events) != 6 || long.Kubernetes.Kubeconfig == "" || len(long.Secrets.Identities) != 1 {
		t.Errorf("not all settings were found in the comments: %+v", long)
	}
}

// uncommented returns the sample with every commented setting.
func uncommented(sample []byte) []byte {
	return regexp.MustCompile(`(?m)^( *)# ( *(?:- \{?)?[a-zA-Z0-9]+:)`).ReplaceAll(sample, []byte("$1$2"))
}

// Nobody finds a setting that the sample does not name.
func TestTheSampleNamesEverySetting(t *testing.T) {
	var named any
	if err := yaml.Unmarshal(uncommented([]byte(packaging.Configuration)), &named); err != nil {
		t.Fatal(err)
	}
	for _, field := range unnamed("", reflect.TypeFor[AgentConfiguration](), named, map[reflect.Type]bool{}) {
		t.Errorf("packaging/perch.yaml does not name %s", field)
	}
}

// unnamed returns the fields of a type that a decoded document does not have. A type is checked once.
func unnamed(path string, typ reflect.Type, named any, seen map[reflect.Type]bool) (missing []string) {
	switch typ.Kind() {
	case reflect.Pointer:
		return unnamed(path, typ.Elem(), named, seen)
	case reflect.Slice:
		if list, ok := named.([]any); ok && len(list) > 0 && typ.Elem().Kind() == reflect.Struct {
			merged := map[string]any{} // Some fields exclude each other, and need an item each.
			for _, item := range list {
				fields, _ := item.(map[string]any)
				maps.Copy(merged, fields)
			}
			return unnamed(path+"[]", typ.Elem(), merged, seen)
		}
		return nil
	case reflect.Struct:
		if reflect.PointerTo(typ).Implements(reflect.TypeFor[json.Unmarshaler]()) || seen[typ] {
			return nil // a value, such as a duration
		}
	default:
		return nil
	}
	seen[typ] = true
	values, _ := named.(map[string]any)
	for i := range typ.NumField() {
		name, _, _ := strings.Cut(typ.Field(i).Tag.Get("json"), ",")
		if name == "-" {
			continue // not the file's
		}
		value, ok := values[name]
		if name == "-" {
			continue // not a setting
		}
		if !ok {
			missing = append(missing, path+"."+name)
			continue
		}
		missing = append(missing, unnamed(path+"."+name, typ.Field(i).Type, value, seen)...)
	}
	return missing
}

func TestASchedule(t *testing.T) {
	for schedule, ok := range map[string]bool{"@every 30s": true, "*/5 * * * *": true, "CRON_TZ=UTC 0 3 * * *": true,
		"TZ=0": false, "0 0 30 2 *": false, "": false, "@every -1s": true} {
		_, err := AgentConfiguration{Source: Source{Schedule: schedule}}.Schedule()
		if (err == nil) != ok {
			t.Errorf("%q: %v", schedule, err)
		}
	}
}

// A new field that names a file has to be added to the files that are checked.
func TestEachFileThatIsNamedIsLookedFor(t *testing.T) {
	var fields []string
	c := AgentConfiguration{Source: Source{Mirrors: make([]gitsrc.Mirror, 1)}, Notifications: make([]notify.Config, 1)}
	c.Source.Auth.GitHubApp, c.Source.Mirrors[0].Auth.GitHubApp = new(access.GitHubApp), new(access.GitHubApp)
	c.Kubernetes.Identity = IdentityKubelet // Only this identity uses kubelet.kubeconfig.
	name(reflect.ValueOf(&c).Elem(), "", &fields)
	missing := c.checkFiles()
	for _, field := range fields {
		if !missing.HasProblemAt(field) {
			t.Errorf("%s names a file that is missing, and nothing says so", field)
		}
	}
	if len(fields) < 30 {
		t.Errorf("only %d fields name files: %s", len(fields), fields)
	}
}

// What the agent would refuse of a file that is there is said before it does.
func TestFilesOfNoUseAreNamed(t *testing.T) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for text, want := range map[string]string{"https://hooks.example.com/x": "", "hooks.example.com/x": "must be a URL"} {
		found := AgentConfiguration{Notifications: []notify.Config{{URLFile: write(text)}}}.checkFiles()
		if found.HasProblemAt("notifications[0].urlFile") != (want != "") || want != "" && !strings.Contains(found.Err().Error(), want) {
			t.Errorf("%q: %v", text, found)
		}
	}
	certificate := write("x")
	for mode, refused := range map[os.FileMode]bool{0o644: false, 0o664: true} {
		if err := os.Chmod(certificate, mode); err != nil {
			t.Fatal(err)
		}
		if found := (AgentConfiguration{Webhook: webhook.Config{CertificateFile: certificate}}).checkFiles(); found.HasProblemAt("webhook.certificateFile") != refused {
			t.Errorf("a certificate of mode %v: %v", mode, found)
		}
	}
}

// name makes each field that names a file name a missing one.
func name(value reflect.Value, path string, fields *[]string) {
	switch value.Kind() {
	case reflect.Pointer:
		if !value.IsNil() {
			name(value.Elem(), path, fields)
		}
	case reflect.Slice:
		for i := range value.Len() {
			name(value.Index(i), fmt.Sprintf("%s[%d]", path, i), fields)
		}
	case reflect.Struct:
		for i := range value.NumField() {
			field, _, _ := strings.Cut(value.Type().Field(i).Tag.Get("json"), ",")
			if field != "" && field != "-" {
				name(value.Field(i), strings.TrimPrefix(path+"."+field, "."), fields)
			}
		}
	case reflect.String:
		if regexp.MustCompile(`(File|\.kubeconfig|\.clientCertificate|\.clientKey|\.certificateAuthority)$`).MatchString(path) {
			value.SetString("/missing")
			*fields = append(*fields, path)
		}
	}
}
