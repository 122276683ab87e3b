package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestTheRunningKubeletTakesPrecedenceOverItsFiles(t *testing.T) {
	folder := t.TempDir()
	for name, text := range map[string]string{"kubelet.yaml": kubeadmKubelet, "conf.d/10.conf": dropIn + "staticPodPath: manifests\n"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(folder, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	address, _ := testutil.StartKubelet(t, "sh", folder, "127.0.0.1:0", "--hostname-override", "CP-1", "--config=kubelet.yaml", "--config-dir=conf.d", "--root_dir=data", "--file-check-frequency=5s")
	files := map[string]string{"flags": "X=\"--hostname-override=stale --config=/stale --node-ip=192.0.2.7\"\n"}
	c, _, err := loadWith(t, "source: {url: /x}\nkubelet: {flags: [\"FILES/flags\"], healthz: \"http://"+address+"/healthz\"}\n", files)
	if err != nil {
		t.Fatal(err)
	}
	for want, got := range map[string]string{"cp-1": c.Node.Name, filepath.Join(folder, "kubelet.yaml"): c.Kubelet.Config, filepath.Join(folder, "manifests"): c.Kubelet.StaticPodPath,
		filepath.Join(folder, "data"): c.Kubelet.RootDir, "5s": c.Kubelet.FileCheckInterval.String(), "192.0.2.7": c.Kubelet.NodeIP} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if !c.RunningKubelet.IsRunning() {
		t.Errorf("%+v does not run", c.RunningKubelet)
	}
	c, _, err = loadWith(t, "source: {url: /x}\nnode: {name: mine}\nkubelet: {config: FILES/config.yaml, healthz: \"http://"+address+"/healthz\", staticPodPath: /s, rootDir: /r}\n", map[string]string{"config.yaml": kubeadmKubelet})
	if err != nil || c.Node.Name != "mine" || filepath.Base(c.Kubelet.Config) != "config.yaml" || c.Kubelet.StaticPodPath != "/s" || c.Kubelet.RootDir != "/r" {
		t.Errorf("what is set here does not win: %+v, %v", c, err)
	}
}

// What systemd makes of each, its parser's source says, or `systemd-run -p EnvironmentFile=`.
func TestFlagsInEnvironmentFiles(t *testing.T) {
	for _, c := range []struct{ name, first, second string }{
		{name: "goes on in the next line", first: "KUBELET_OPTS=\"--v=2 \\\n--hostname-override=right \\\n--x=y\"\n"},
		{name: "goes on without quotes", first: "KUBELET_OPTS=--v=2 \\\n  --hostname-override=right\n"},
		{name: "goes on inside quotes", first: "KUBELET_OPTS='--v=2\n--hostname-override=right'\n"},
		{name: "ends with a carriage return", first: "A=\"--v=2\"\r\nB=--hostname-override=right\r\n"},
		{name: "the value apart", first: "A=--hostname-override right --register-node\n"},
		{name: "quotes around the value", first: "A=--hostname-override=\"right\" --v=2\n"},
		{name: "quotes inside quotes", first: "A=\"--node-labels='a=b --hostname-override=wrong' --hostname-override=\\\"right\\\"\"\n"},
		{name: "a comment that ends with a backslash", first: "# --x \\\nA=--hostname-override=right\n;B=--hostname-override=wrong\n"},
		{name: "a variable that is set anew says all", first: "A=--hostname-override=wrong\n", second: "A=--v=2\nB=\n"},
		{name: "the extra arguments come last", first: "KUBELET_EXTRA_ARGS=--hostname-override=right\n", second: "KUBELET_KUBEADM_ARGS=--hostname-override=wrong\n"},
		{name: "an underscore", first: "A=--hostname_override=right\n"},
		{name: "no end of line", first: "A=--hostname-override=right"},
	} {
		t.Run(c.name, func(t *testing.T) {
			want := "right"
			if !strings.Contains(c.first, want) {
				host, err := os.Hostname()
				if err != nil {
					t.Fatal(err)
				}
				want = strings.ToLower(host)
			}
			got, _, err := loadWith(t, "source: {url: /x}\nkubelet: {flags: [\"FILES/first\", \"FILES/second\"], config: \"FILES/config.yaml\", healthz: \"http://127.0.0.1:1/\"}\n",
				map[string]string{"first": c.first, "second": c.second, "config.yaml": kubeadmKubelet})
			if err != nil || got.Node.Name != want {
				t.Errorf("%q, %v", got.Node.Name, err)
			}
		})
	}
}

const dropIn = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"

func TestTheKubeletsDropIns(t *testing.T) {
	for _, c := range []struct {
		name   string
		files  map[string]string
		want   string // of staticPodPath
		refuse string // part of the error
	}{
		{name: "the last one wins", files: map[string]string{"d/20.conf": dropIn + "staticPodPath: /b\n", "d/10.conf": dropIn + "staticPodPath: /a\n"}, want: "/b"},
		{name: "one that does not say it changes nothing", files: map[string]string{"d/10.conf": dropIn + "maxPods: 5\n"}, want: "/etc/kubernetes/manifests"},
		{name: "JSON", files: map[string]string{"d/1.conf": `{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "staticPodPath": "/a"}`}, want: "/a"},
		{name: "subfolders count, other endings do not", files: map[string]string{"d/sub/1.conf": dropIn + "staticPodPath: /a\n", "d/2.yaml": "x", "d/3.conf.bak": "x"}, want: "/a"},
		{name: "an empty value takes it away", files: map[string]string{"d/1.conf": dropIn + "staticPodPath: ''\n"}, refuse: "kubelet.staticPodPath: is not set in the agent configuration"},
		{name: "so does null", files: map[string]string{"d/1.conf": dropIn + "staticPodPath: null\n"}, refuse: "kubelet.staticPodPath: is not set in the agent configuration"},
		{name: "an empty file is refused", files: map[string]string{"d/1.conf": ""}, refuse: "d/1.conf: not a kubelet.config.k8s.io/v1beta1 KubeletConfiguration"},
		{name: "a field twice is refused", files: map[string]string{"d/1.conf": dropIn + "maxPods: 1\nmaxPods: 2\n"}, refuse: "d/1.conf"},
		{name: "a folder that is missing is refused", refuse: "the kubelet cannot start until this is fixed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			files := map[string]string{"flags": "A=\"--config=FILES/config.yaml --config-dir=FILES/d\"\n", "config.yaml": kubeadmKubelet + "healthzPort: 1\n"}
			for name, text := range c.files {
				files[name] = text
			}
			files["config.yaml"] = strings.Replace(files["config.yaml"], "healthzPort: 10248\n", "", 1)
			got, _, err := loadWith(t, "source: {url: /x}\nkubelet: {flags: [\"FILES/flags\"]}\n", files)
			if c.refuse != "" {
				if err == nil || !strings.Contains(err.Error(), c.refuse) {
					t.Errorf("got %v, want %s", err, c.refuse)
				}
				return
			}
			if err != nil || got.Kubelet.StaticPodPath != c.want {
				t.Errorf("%q, %v", got.Kubelet.StaticPodPath, err)
			}
		})
	}
}

func TestKubeletFlags(t *testing.T) {
	for _, c := range []struct {
		name, kubelet, flags, refuse string
		got                          func(AgentConfiguration) string
		want                         string
	}{
		{name: "a socket without its scheme", kubelet: "containerRuntimeEndpoint: /run/crio/crio.sock\n",
			got: func(c AgentConfiguration) string { return c.Runtime.Endpoint }, want: "unix:///run/crio/crio.sock"},
		{name: "the same as a flag", flags: "--container-runtime-endpoint=/run/crio/crio.sock",
			got: func(c AgentConfiguration) string { return c.Runtime.Endpoint }, want: "unix:///run/crio/crio.sock"},
		{name: "the node's address for healthz", kubelet: "healthzBindAddress: 192.0.2.7\nhealthzPort: 1\n",
			got: func(c AgentConfiguration) string { return c.Kubelet.Healthz }, want: "http://192.0.2.7:1/healthz"},
		{name: "no healthz", kubelet: "healthzPort: 0\n", refuse: "kubelet.healthz: the kubelet's healthzPort is 0"},
		{name: "no healthz, by a flag", flags: "--healthz-port=0", refuse: "kubelet.healthz: the kubelet's healthzPort is 0"},
		{name: "no static Pods, by an empty flag", flags: "--pod-manifest-path=", refuse: "kubelet.staticPodPath: is not set in the agent configuration"},
		{name: "a name that is an address", flags: "--hostname-override=192.0.2.8",
			got: func(c AgentConfiguration) string { return c.Kubelet.NodeIP }, want: "192.0.2.8"},
		{name: "a field in another case is none", kubelet: "staticpodpath: /wrong\n",
			got: func(c AgentConfiguration) string { return c.Kubelet.StaticPodPath }, want: "/s"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, _, err := loadWith(t, "source: {url: /x}\nkubelet: {config: \"FILES/config.yaml\", flags: [\"FILES/flags\"]}\n",
				map[string]string{"config.yaml": "staticPodPath: /s\n" + c.kubelet, "flags": "A='" + c.flags + "'\n"})
			switch {
			case c.refuse != "" && (err == nil || !strings.Contains(err.Error(), c.refuse)):
				t.Errorf("got %v, want %s", err, c.refuse)
			case c.refuse == "" && (err != nil || c.got(got) != c.want):
				t.Errorf("got %q, %v, want %q", c.got(got), err, c.want)
			}
		})
	}
}

func TestTheNodesAddressIsThatOfItsNameInHosts(t *testing.T) {
	onItsOwnMachine(t)
	for flag, want := range map[string]string{"": "192.0.2.7", "--node-ip=0.0.0.0": "192.0.2.7", "--node-ip=::": "2001:db8::7", "--node-ip=192.0.2.10,2001:db8::1": "192.0.2.10"} {
		c, _, err := loadWith(t, "source: {url: /x}\nkubelet: {config: \"FILES/config.yaml\", flags: [\"FILES/flags\"]}\n",
			map[string]string{"config.yaml": kubeadmKubelet, "flags": "A=\"--hostname-override=cp-1 " + flag + "\"\n"})
		if err != nil || c.Kubelet.NodeIP != want {
			t.Errorf("%s: %q, %v, want %s", flag, c.Kubelet.NodeIP, err, want)
		}
	}
}

// Typhoon's kubelet runs in a container that shares the machine's processes: no file beside it says how.
func TestAKubeletIsFoundByItsNameWhereNothingElseSaysWhereItIs(t *testing.T) {
	onItsOwnMachine(t)
	folder := t.TempDir()
	shell, err := os.ReadFile("/bin/sh")
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(folder, "kubelet")
	if err := os.WriteFile(program, shell, 0o700); err != nil { //nolint:gosec // it is run
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(folder, "kubelet.yaml"), []byte("staticPodPath: /s\nhealthzPort: 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	testutil.StartKubelet(t, program, folder, "127.0.0.1:0", "--version")
	testutil.StartKubelet(t, program, folder, "127.0.0.1:0", "--config=kubelet.yaml", "--hostname-override=right")
	c, _, err := loadWith(t, "source: {url: /x}\n", nil)
	if err == nil || !strings.Contains(err.Error(), "healthzPort is 0") || c.Node.Name != "right" || c.Kubelet.StaticPodPath != "/s" {
		t.Errorf("%q, %q, %v", c.Node.Name, c.Kubelet.StaticPodPath, err)
	}
}

func TestLoad_CertDirDoesNotFollowRootDir(t *testing.T) {
	for flags, want := range map[string]string{
		"--root-dir=/data/kubelet":                      "/var/lib/kubelet/pki",
		"--root-dir=/data/kubelet --cert-dir=/data/pki": "/data/pki",
	} {
		c, _, err := loadWith(t, "source: {url: /x}\nkubelet: {flags: [FILES/flags], config: FILES/config.yaml, healthz: 'http://127.0.0.1:1/'}\n",
			map[string]string{"flags": "A=" + flags, "config.yaml": kubeadmKubelet})
		if err != nil || c.Kubelet.CertDir != want {
			t.Errorf("%s: got %q, %v; want %q", flags, c.Kubelet.CertDir, err, want)
		}
	}
}
