package scripts

import (
	"strings"
	"testing"
)

const existingClusterFlag = "--initial-cluster-state=existing"

// addMember adds an etcd without data to the repository, and returns its manifest.
func (n *setupNode) addMember(flags ...string) string {
	return n.addPod("etcd", `  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.7.3-0
    command:
    - etcd
    - --data-dir=/data
    - --advertise-client-urls=https://127.0.0.2:1
    - `+strings.Join(flags, "\n    - ")+`
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: `+n.work+"/etcd}}]\n")
}

// removeFlag pushes a commit without one of etcd's flags.
func (n *setupNode) removeFlag(flag string) {
	n.sh("cd fleet; sed -i '/" + flag + "/d' pods/etcd.yaml; git commit -qam 'Remove a flag'; git push -q origin HEAD:main")
}

func TestSetup_ExplainsWhyEtcdCannotBootstrap(t *testing.T) {
	bin := buildSetupTools(t)
	t.Run("a member that lists only itself is refused until the flag is gone", func(t *testing.T) {
		n := newSetupNode(t, bin)
		n.addMember("--initial-cluster=default=https://127.0.0.2:2", existingClusterFlag)
		for _, flags := range []string{"--bootstrap-etcd --start", "--start"} {
			n.perch("setup --url "+n.url+" "+flags, 4, "FAIL  etcd-bootstrap", "cannot create a cluster with "+existingClusterFlag)
			n.wantUnit("inactive", "disabled")
		}
		n.perch("once", 4, "lists no other member", "push a commit without that flag")
		n.wantNoManifests()

		n.removeFlag(existingClusterFlag)
		n.perch("setup --bootstrap-etcd --start", 0)
		n.eventually("etcd is installed", func() bool { return n.read("manifests/etcd.yaml") != "" })
	})
	t.Run("a member that lists others may still join", func(t *testing.T) {
		n := newSetupNode(t, bin)
		n.addMember("--initial-cluster=default=https://127.0.0.2:2,b=https://127.0.0.3:2", existingClusterFlag)
		n.perch("setup --bootstrap-etcd --start --url "+n.url, 0, "WARN  etcd-bootstrap", "etcd can only join a cluster")
		n.eventually("etcd is installed", func() bool { return n.read("manifests/etcd.yaml") != "" })
	})
}

func TestCheck_WarnsAboutFlagsOfEtcd(t *testing.T) {
	n := newSetupNode(t, buildSetupTools(t))
	n.installPod()
	n.perch("setup --no-start --url "+n.url, 0)
	n.sh("mkdir -p etcd/member/wal; touch etcd/member/wal/0-0.wal")
	n.addMember("--force-new-cluster", existingClusterFlag)
	n.addPod("kube-apiserver", `  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.37.2
    command: [kube-apiserver, "--etcd-servers=https://127.0.0.2:1,https://127.0.0.3:1"]
`)
	results := n.checkResults(1)
	says(t, results["etcd"], "warn: Pod kube-system/etcd has --force-new-cluster")
	if strings.Contains(results["graceful"], "empty cluster") {
		t.Errorf("a member with the flag gets the warning %q", results["graceful"])
	}

	n.removeFlag("--force-new-cluster")
	n.removeFlag(existingClusterFlag)
	results = n.checkResults(0)
	says(t, results["etcd"], "skip: ")
	says(t, results["graceful"], "warn: if this etcd member loses its data, it starts an empty cluster")
}
