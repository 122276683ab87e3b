package controlplane

import (
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// pod reads one in YAML's short form: its metadata and its containers.
func pod(t *testing.T, metadata, containers string) *corev1.Pod {
	t.Helper()
	var p corev1.Pod
	if err := yaml.UnmarshalStrict([]byte("metadata: {"+metadata+"}\nspec:\n  containers: ["+containers+"]\n"), &p); err != nil {
		t.Fatal(err)
	}
	return &p
}

// withCare starts a member after checks and with a priority, as OpenShift's etcd Pod does.
const withCare = `
#!/bin/sh
set -e
etcdctl endpoint status || echo "it is not etcd --name=no yet"
export ETCD_NAME=${NAME_OF_CP_1}
if [ -d /data/member ]; then # exec etcd --name=no
  DIR=/data
fi
exec nice -n -5 ionice -c 2 -n1 etcd \
  --listen-client-urls=https://0.0.0.0:2379 \
  --data-dir="$DIR" || exit 1
`

// withLog sends the log through a pipe, as the static Pods of kops do.
const withLog = `mkfifo /log; (cat < /log >> /var/log/a.log &); exec /usr/local/bin/kube-apiserver --secure-port=443 > /log 2>&1`

func TestComponentsAreFoundByTheirCommand(t *testing.T) {
	for name, tt := range map[string]struct{ metadata, containers, want string }{
		"kubeadm's":                     {"labels: {component: kube-apiserver}", "{name: a, image: 'r/kube-apiserver:v1.37.2', command: [kube-apiserver, --v=2]}", APIServer},
		"without a label":               {"", "{name: a, image: x, command: [/usr/local/bin/kube-scheduler]}", Scheduler},
		"under another label":           {"labels: {component: web}", "{name: a, image: x, command: [kube-controller-manager]}", ControllerManager},
		"hyperkube":                     {"", "{name: a, image: x, command: [/hyperkube, kube-apiserver, --v=2]}", APIServer},
		"an old hyperkube":              {"", "{name: a, image: x, command: [/hyperkube, controller-manager]}", ControllerManager},
		"by what writes its log":        {"", "{name: a, image: x, command: [/go-runner], args: [--log-file=/var/log/a, --also-stdout, /usr/local/bin/kube-apiserver, --v=2]}", APIServer},
		"by what its image starts":      {"", "{name: a, image: x, args: [-log-file, /var/log/a, kube-apiserver]}", ""},
		"in the arguments alone":        {"", "{name: a, image: x, args: [kube-apiserver, --v=2]}", APIServer},
		"a shell and a pipe":            {"", "{name: a, image: x, command: [/bin/sh, -c, " + strconv.Quote(withLog) + "]}", APIServer},
		"a longer script":               {"", "{name: a, image: x, command: [/bin/bash, -euo, pipefail, -c, " + strconv.Quote(withCare) + "]}", Etcd},
		"a shell in a shell":            {"", `{name: a, image: x, command: [sh, -c, "exec sh -c 'exec \"etcd\" --name=a'"]}`, Etcd},
		"a script that runs itself":     {"", `{name: a, image: x, command: [sh, -c, 'sh -c "$A"; sh -c "$A"'], env: [{name: A, value: 'sh -c "$A"; sh -c "$A"'}]}`, ""},
		"its program in a variable":     {"", `{name: a, image: x, command: [sh, -c, 'BIN=/opt/bin; exec "${BIN}/etcd" --name=a']}`, Etcd},
		"arguments of the shell":        {"", `{name: a, image: x, command: [sh, -c, 'exec "$@"', --], args: [kube-scheduler, --v=2]}`, Scheduler},
		"another user's":                {"", "{name: a, image: x, command: [gosu, etcd, etcd]}", Etcd},
		"behind an unknown wrapper":     {"", "{name: a, image: x, command: [watch-termination, --file=/a, --, hyperkube, kube-apiserver]}", APIServer},
		"behind a sidecar":              {"", "{name: p, image: p, command: [proxy]}, {name: a, image: x, command: [kube-apiserver]}", APIServer},
		"all in one Pod":                {"", "{name: a, image: x, command: [etcd]}, {name: b, image: x, command: [kube-apiserver]}", Etcd + " " + APIServer},
		"by its image":                  {"", "{name: a, image: 'quay.io/coreos/etcd:v3.6.1'}", Etcd},
		"by a mirror's image":           {"", "{name: a, image: 'm.example:5000/rancher/mirrored-coreos-etcd@sha256:ab', args: [--name=a]}", Etcd},
		"a script by its image":         {"", "{name: a, image: 'r/kube-apiserver-amd64:v1.37.2', command: [/start.sh]}", APIServer},
		"a script by Typhoon's label":   {"labels: {k8s-app: kube-apiserver}", "{name: a, image: x, command: [/start.sh]}", APIServer},
		"a script by the usual label":   {"labels: {app.kubernetes.io/component: kube-scheduler}", "{name: a, image: x, command: [sh, /start.sh]}", Scheduler},
		"a script by its name":          {"", "{name: p, image: p}, {name: etcd, image: x, command: [/start.sh]}", Etcd},
		"a backup":                      {"name: etcd-a", "{name: etcd, image: 'r/etcd:3.6.1', command: [etcdctl, snapshot, save, /backup/db]}", ""},
		"a backup with kubeadm's label": {"labels: {component: etcd}", "{name: etcd, image: 'r/etcd:3.6.1', command: [/usr/local/bin/etcdctl, snapshot, save, /var/lib/etcd]}", ""},
		"a backup in a loop":            {"", `{name: a, image: 'r/etcd:3.6.1', command: [sh, -c, "while :; do\n  etcdctl snapshot save /backup/$(date +%s)\n  upload /backup\n  sleep 3600\ndone"]}`, ""},
		"a backup in the arguments":     {"", "{name: a, image: 'r/etcd:3.6.1', args: [etcdutl, defrag]}", ""},
		"a backup by a script":          {"", "{name: a, image: 'r/etcd:3.6.1', command: [/bin/sh, /scripts/backup.sh]}", ""},
		"a backup as another user":      {"", "{name: a, image: 'r/etcd:3.6.1', command: [timeout, -s, KILL, '60', su-exec, etcd, etcdctl, get, a]}", ""},
		"a Pod for emergencies":         {"", "{name: a, image: 'r/etcd:3.6.1', command: [sleep, infinity]}", ""},
		"a proxy for etcd":              {"", "{name: a, image: 'r/etcd:3.6.1', command: [etcd, grpc-proxy, start]}", ""},
		"what checks an API server":     {"", "{name: a, image: 'r/kube-apiserver-healthcheck:1', command: [/kube-apiserver-healthcheck]}", ""},
		"any other Pod":                 {"labels: {component: web}", "{name: a, image: x, args: [--etcd]}", ""},
		"labels alone":                  {"labels: {component: etcd}", "", Etcd},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, c := range Detect(pod(t, tt.metadata, tt.containers)) {
				got = append(got, c.Name)
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestAContainerThatTellsIsPreferredToOneOfTheSameImage(t *testing.T) {
	found := Detect(pod(t, "", "{name: script, image: 'r/etcd:3.6.1', command: [/do.sh]}, {name: member, image: 'r/etcd:3.6.1', command: [etcd]}"))
	if len(found) != 1 || found[0].Container.Name != "member" {
		t.Errorf("got %+v", found)
	}
}

func TestFlagsAreReadInEveryFormThatWorks(t *testing.T) {
	const env = `env: [{name: PORT, value: "8443"}, {name: ALL, value: "--secure-port=8443 --v=2"}, {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}, {name: S, valueFrom: {secretKeyRef: {name: a, key: b}}}]`
	for name, tt := range map[string]struct{ container, port, address, hidden string }{
		"with =":                       {container: "command: [kube-apiserver, --secure-port=8443]", port: "8443"},
		"as two words":                 {container: "command: [kube-apiserver], args: [--allow-privileged, --secure-port, '8443']", port: "8443"},
		"the last one counts":          {container: "command: [kube-apiserver, --secure-port=1, --secure-port, '8443']", port: "8443"},
		"with underscores":             {container: "command: [kube-apiserver, --secure_port=8443]", port: "8443"},
		"a variable":                   {container: "command: [kube-apiserver, --secure-port=$(PORT), --bind-address=$(IP)]", port: "8443", address: NodeIP},
		"a shell":                      {container: `command: [sh, -c, 'exec kube-apiserver "--secure-port=8443" --bind-address 192.0.2.1 >/log 2>&1']`, port: "8443", address: "192.0.2.1"},
		"a shell's lines":              {container: `command: [sh, -c, "# comment\nexec kube-apiserver \\\n  --secure-port=8443 \\\n  --v=2\n"]`, port: "8443"},
		"a shell's variables":          {container: "command: [sh, -c, 'A=$IP; exec kube-apiserver --secure-port=${PORT} --bind-address=\"$A\"']", port: "8443", address: NodeIP},
		"what the kubelet puts in":     {container: "command: [sh, -c, 'exec kube-apiserver --secure-port=$(PORT) --bind-address=$(IP)']", port: "8443", address: NodeIP},
		"a default":                    {container: "command: [sh, -c, 'exec kube-apiserver --secure-port=${OTHER:-8443}']", port: "8443"},
		"several in a variable":        {container: "command: [sh, -c, 'exec kube-apiserver $ALL']", port: "8443"},
		"a shell's arguments":          {container: `command: [sh, -c, 'exec kube-apiserver "$@"', sh], args: [--secure-port=8443]`, port: "8443"},
		"those of another program":     {container: "command: [sh, -c, 'proxy --secure-port=1 & exec kube-apiserver --secure-port=8443']", port: "8443"},
		"a Secret's":                   {container: "command: [kube-apiserver, --secure-port=$(S)]", port: "$(S)"},
		"what another program prints":  {container: "command: [sh, -c, 'exec kube-apiserver --bind-address=$(hostname -i)']", address: "$(...)"},
		"some in an unknown variable":  {container: "command: [sh, -c, 'exec kube-apiserver $FLAGS']", hidden: "$(FLAGS)"},
		"a script's":                   {container: "command: [/start.sh]", hidden: "/start.sh"},
		"a script's that is given all": {container: "command: [/start.sh, --secure-port=8443]", port: "8443"},
	} {
		t.Run(name, func(t *testing.T) {
			c, found := Find(pod(t, "", "{name: proxy, image: p, command: [proxy, --secure-port=2]}, {name: kube-apiserver, image: x, "+tt.container+", "+env+"}"), APIServer)
			if !found || c.Get("secure-port") != tt.port || c.Get("bind-address") != tt.address || (c.IncompleteReason != "") != (tt.hidden != "") || !strings.Contains(c.IncompleteReason, tt.hidden) {
				t.Errorf("found %v, port %q, address %q, hidden %q", found, c.Get("secure-port"), c.Get("bind-address"), c.IncompleteReason)
			}
		})
	}
}

func TestVariablesArePutInAsTheKubeletDoes(t *testing.T) {
	env := map[string]string{"A": "1", "B": ""}
	for text, want := range map[string]string{"x": "x", "$(A)": "1", "a$(A)$(A)b": "a11b", "$(B)": "", "$(C)": "$(C)", "$$(A)": "$(A)", "$(A": "$(A", "$": "$", "$A": "$A", "$(C)$(A)": "$(C)1", "$($(A)": "$($(A)"} {
		if got := Expand(text, env, maxValueBytes); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// Variables that are put into each other again and again would take all memory.
func TestVariablesDoNotGrowWithoutBound(t *testing.T) {
	script := "A=0123456789; " + strings.Repeat(`A="$A$A$A$A"; `, 100) + `exec kube-apiserver --v="$A"`
	c, found := Find(pod(t, "", "{name: a, image: x, command: [sh, -c, '"+script+"']}"), APIServer)
	if !found || len(c.Get("v")) > maxValueBytes {
		t.Errorf("found %v, %d bytes", found, len(c.Get("v")))
	}
}

func TestSidecarsAreContainersToo(t *testing.T) {
	always := corev1.ContainerRestartPolicyAlways
	spec := corev1.PodSpec{
		InitContainers: []corev1.Container{{Name: "init"}, {Name: "sidecar", RestartPolicy: &always}},
		Containers:     []corev1.Container{{Name: "main"}},
	}
	var names []string
	for _, container := range LongRunningContainers(spec) {
		names = append(names, container.Name)
	}
	if len(names) != 2 || names[0] != "sidecar" || names[1] != "main" {
		t.Errorf("%v", names)
	}
}
