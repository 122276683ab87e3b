package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// foreignIP is reserved for documentation (RFC 5737), so no machine has it.
	foreignIP = "203.0.113.77"
	// foreignName resolves to foreignIP on an isolatedHost.
	foreignName = "balancer.example"
	// unresolvableName is no valid name, so its lookup fails without a query.
	unresolvableName = "etcd..invalid"
)

// hostNode is a machine whose guards ask the real host. In its manifests, DIR stands for a directory with one path of each kind,
// OPEN for a port that accepts connections, and CLOSED for one that refuses them.
type hostNode struct {
	*machine
	host         rollout.LocalHost
	dir          string
	open, closed testPort
}

// testPort is a socket on 127.0.0.1, which keeps other programs from taking its port.
type testPort struct{ fd, number int }

func newTestPort(t *testing.T) testPort {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	requireNoError(t, err)
	t.Cleanup(func() { _ = syscall.Close(fd) })
	requireNoError(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	address, err := syscall.Getsockname(fd)
	requireNoError(t, err)
	return testPort{fd: fd, number: address.(*syscall.SockaddrInet4).Port}
}

func (p testPort) listen(t *testing.T) { requireNoError(t, syscall.Listen(p.fd, 128)) }

func requireNoError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// isolatedHost connects only to the ports of its test. The rest of the network is unreachable.
type isolatedHost struct {
	*rollout.LocalHost
	ports []int
}

func (h isolatedHost) Connect(ctx context.Context, endpoint controlplane.Endpoint) guard.Connection {
	if endpoint.Host == unresolvableName || (endpoint.Host == "127.0.0.1" && slices.Contains(h.ports, endpoint.Port)) {
		return h.LocalHost.Connect(ctx, endpoint)
	}
	return guard.ConnectionFailed
}

func (h isolatedHost) LacksAddress(ctx context.Context, host string) bool {
	if host == foreignName {
		host = foreignIP
	}
	return h.LocalHost.LacksAddress(ctx, host)
}

func newHostNode(t *testing.T) *hostNode {
	t.Helper()
	n := &hostNode{machine: newMachine(t), dir: t.TempDir(), open: newTestPort(t), closed: newTestPort(t)}
	n.open.listen(t)
	n.host = rollout.LocalHost{IsHidden: func(path string) bool { return path == n.path("hidden") }, Heartbeat: func() {}}
	requireNoError(t,
		os.Mkdir(n.path("directory"), 0o700), os.Mkdir(n.path("hidden"), 0o700), os.Mkdir(n.path("masked"), 0),
		os.WriteFile(n.path("file"), nil, 0o600), syscall.Mkfifo(n.path("pipe"), 0o600), createAbandonedSocket(n.path("socket")),
		os.Symlink("directory/../file", n.path("to-file")), os.Symlink(n.path("directory"), n.path("to-directory")),
		os.Symlink("hidden/file", n.path("to-hidden")), os.Symlink("missing", n.path("dangling")), os.Symlink("loop", n.path("loop")),
	)
	n.Dependencies.Host = isolatedHost{LocalHost: &n.host, ports: []int{n.open.number, n.closed.number}}
	n.HealthTimeout = 5 * time.Minute
	n.rebuild()
	return n
}

// createSocket listens on a Unix socket until the test ends.
func createSocket(t *testing.T, path string) error {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err == nil {
		t.Cleanup(func() { _ = listener.Close() })
	}
	return err
}

// createAbandonedSocket creates the file that a dead program leaves behind.
func createAbandonedSocket(path string) error { return syscall.Mknod(path, syscall.S_IFSOCK|0o600, 0) }

func (n *hostNode) path(name string) string { return filepath.Join(n.dir, name) }

func (n *hostNode) expand(text string) string {
	return strings.NewReplacer("DIR", n.dir, "OPEN", strconv.Itoa(n.open.number), "CLOSED", strconv.Itoa(n.closed.number)).Replace(text)
}

// hostPod describes a Pod whose first container runs the program that has the Pod's name.
type hostPod struct {
	name, flags string
	// volumes holds "PATH TYPE" or "PATH TYPE readOnly" for each hostPath. The first one is mounted at /v0.
	volumes []string
	// container, sidecar and spec are additional YAML.
	container, sidecar, spec string
	wave                     string
	hasOwnNetwork            bool
}

func (p hostPod) formatYAML() string {
	var volumes, mounts []string
	for i, volume := range p.volumes {
		fields := append(strings.Split(volume, " "), "", "")
		volumes = append(volumes, fmt.Sprintf("{name: v%d, hostPath: {path: %q, type: %q}}", i, fields[0], fields[1]))
		if fields[2] != "unused" {
			mounts = append(mounts, fmt.Sprintf("{name: v%d, mountPath: /v%[1]d, readOnly: %t}", i, fields[2] == "readOnly"))
		}
	}
	command := []string{p.name}
	for flag := range strings.FieldsSeq(p.flags) {
		command = append(command, strconv.Quote(flag))
	}
	annotations := ""
	if p.wave != "" {
		annotations = fmt.Sprintf("annotations: {perch/wave: %q}", p.wave)
	}
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system, %s}
spec:
  hostNetwork: %t
  volumes: [%s]
  containers: [{name: main, image: "%[1]s:one", command: [%[5]s], volumeMounts: [%s], %s}, %s]
  %s
`, p.name, annotations, !p.hasOwnNetwork, strings.Join(volumes, ", "), strings.Join(command, ", "), strings.Join(mounts, ", "),
		p.container, p.sidecar, p.spec)
}

func (n *hostNode) newCommit(pods ...hostPod) state.Revision {
	r := revision(fmt.Sprintf("%x", crc32.ChecksumIEEE(fmt.Append(nil, pods))))
	r.ContentID = r.Commit
	for _, p := range pods {
		manifest, err := render.Parse(p.name+".yaml", []byte(n.expand(p.formatYAML())))
		requireNoError(n.t, err)
		r.Manifests = append(r.Manifests, manifest)
	}
	r.Manifests.Sort()
	r.Digest = r.Manifests.Digest()
	return r
}

// hostCase is a commit on a node that has confirmed other Pods.
type hostCase struct {
	before, after []hostPod
	// want is a part of the objection, or empty for a good commit.
	want string
}

// runHostCases checks that a plan and a sync agree, that an objection leaves the node as it is, and that its override works.
func runHostCases(t *testing.T, objection lifecycle.Outcome, cases map[string]hostCase) {
	t.Helper()
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			n := newHostNode(t)
			before, after := n.newCommit(test.before...), n.newCommit(test.after...)
			n.mustApply(before, lifecycle.Confirmed)
			preview, err := n.Preview(t.Context(), after, false)
			requireNoError(t, err)
			if test.want != "" {
				err = n.apply(after, objection)
				if !strings.Contains(err.Error(), n.expand(test.want)) || fmt.Sprint(preview.Err) != err.Error() || preview.Outcome != objection {
					t.Errorf("Apply() = %v, Preview() = %v, want %q from both", err, preview.Err, n.expand(test.want))
				}
				n.wantInstalled(before)
				after.Overrides = parsePrintedOverrides(t, err)
			} else if preview.Err != nil {
				t.Errorf("Preview() = %v", preview.Err)
			}
			n.mustApply(after, lifecycle.Confirmed)
		})
	}
}

// editByHand replaces a manifest, which the next change overwrites.
func (n *hostNode) editByHand(p hostPod) { n.write(p.name+".yaml", n.expand(p.formatYAML())) }

func (n *hostNode) wantInstalled(r state.Revision) {
	n.t.Helper()
	for _, m := range r.Manifests {
		if n.read(m.File).Digest != m.Digest {
			n.t.Errorf("%s has changed", m.File)
		}
	}
}

func parsePrintedOverrides(t *testing.T, err error) (overrides []nodeselect.Override) {
	t.Helper()
	for _, match := range regexp.MustCompile(`- guard: (\w+)\n  of: "(.*)"`).FindAllStringSubmatch(err.Error(), -1) {
		overrides = append(overrides, nodeselect.Override{Guard: nodeselect.Guard(match[1]), Of: match[2]})
	}
	if len(overrides) != 1 {
		t.Fatalf("got %v, want one override", err)
	}
	return overrides
}

func TestRollout_RefusesAHostPathThatTheKubeletRejects(t *testing.T) {
	mounts := func(want string, volumes ...string) hostCase {
		return hostCase{before: []hostPod{{name: "app"}}, after: []hostPod{{name: "app", volumes: volumes}}, want: want}
	}
	with := func(test hostCase, other hostPod) hostCase {
		test.after = append(test.after, other)
		return test
	}
	const missing = "DIR/directory/new File"
	writer := hostPod{name: "writer", volumes: []string{"DIR/to-directory Directory"}}
	runHostCases(t, lifecycle.Refused, map[string]hostCase{
		"a file as a directory":         mounts("DIR/file is a file on this node", "DIR/file DirectoryOrCreate"),
		"a directory as a file":         mounts("DIR/directory is a directory", "DIR/directory FileOrCreate"),
		"a link to a file":              mounts("DIR/to-file is a file", "DIR/to-file Directory"),
		"a socket as a file":            mounts("is a socket", "DIR/socket File"),
		"a pipe as a socket":            mounts("is a pipe", "DIR/pipe Socket"),
		"a device of another kind":      mounts("is a character device", "/dev/null BlockDevice"),
		"a directory below a file":      mounts("is below a file", "DIR/file/new DirectoryOrCreate"),
		"a missing file":                mounts("DIR/directory/new is missing", missing),
		"a dangling link":               mounts("DIR/dangling is missing", "DIR/dangling Directory"),
		"a file without its directory":  mounts("DIR/logs is missing", "DIR/logs/audit.log FileOrCreate"),
		"its own container is too late": mounts("is missing", missing, "DIR/directory DirectoryOrCreate"),
		"another file is created":       mounts("is missing", missing, "DIR/directory/other FileOrCreate"),
		"a new Pod only reads there":    with(mounts("is missing", missing), hostPod{name: "reader", volumes: []string{"DIR Directory readOnly"}}),
		"a new Pod writes elsewhere":    with(mounts("is missing", "DIR/new File"), writer),
		"a new Pod has a hidden path":   with(mounts("is missing", missing), hostPod{name: "other", volumes: []string{"DIR/hidden"}}),
		"it has the host's processes": {
			before: []hostPod{{name: "app"}}, after: []hostPod{{name: "app", volumes: []string{missing}, spec: "hostPID: true"}}, want: "is missing",
		},
		"the writer is unchanged": {
			before: []hostPod{{name: "app"}, writer}, after: []hostPod{{name: "app", volumes: []string{missing}}, writer}, want: "is missing",
		},
		"only the type is new": {
			before: []hostPod{{name: "app", volumes: []string{"DIR/file File"}}},
			after:  []hostPod{{name: "app", volumes: []string{"DIR/file Directory"}}}, want: "is a file",
		},
		"only the path is new": {
			before: []hostPod{{name: "app", volumes: []string{"DIR/file File"}}},
			after:  []hostPod{{name: "app", volumes: []string{missing}}}, want: "is missing",
		},
		"another Pod has the same fault": {
			before: []hostPod{{name: "app"}, {name: "broken", volumes: []string{missing}}},
			after:  []hostPod{{name: "app", volumes: []string{missing}}, {name: "broken", volumes: []string{missing}}}, want: "is missing",
		},

		"the right types":              mounts("", "DIR/file File", "DIR/directory Directory", "DIR/socket Socket", "/dev/null CharDevice"),
		"links to the right types":     mounts("", "DIR/to-file FileOrCreate", "DIR/to-directory/ DirectoryOrCreate"),
		"no type":                      mounts("", "DIR/file", "DIR/new"),
		"the kubelet creates them":     mounts("", "DIR/new/below DirectoryOrCreate", "DIR/to-directory/new FileOrCreate"),
		"it creates the directory too": mounts("", "DIR/logs/audit.log FileOrCreate", "DIR/logs DirectoryOrCreate"),
		"the runtime creates a parent": mounts("", "DIR/logs Directory", "DIR/logs/audit"),
		"another volume creates it":    mounts("", missing, "DIR/directory/new FileOrCreate"),
		"an unused volume":             mounts("", "DIR/file Directory unused"),
		"a volume of perch":            mounts("", "/etc/kubernetes/perch/volumes/own Directory"),
		"paths that are not visible":   mounts("", "DIR/hidden/file File", "DIR/to-hidden File", "DIR/masked/file File", "DIR/loop File"),
		"a new Pod may create it":      with(mounts("", missing), writer),
		"a new Pod may enter the host": with(mounts("", missing), hostPod{name: "installer", spec: "hostPID: true"}),
		"the fault is not new": {
			before: []hostPod{{name: "app", volumes: []string{missing}}}, after: []hostPod{{name: "app", flags: "--v=2", volumes: []string{missing}}},
		},
	})
}

func TestRollout_JudgesOnlyPathsThatAKubeletInAContainerShares(t *testing.T) {
	n := newHostNode(t)
	containerRoot := t.TempDir()
	n.host.KubeletRoot = func() string { return containerRoot }
	shared := filepath.Join(containerRoot, n.path("directory"))
	requireNoError(t, os.MkdirAll(filepath.Dir(shared), 0o700), os.Symlink(n.path("directory"), shared))
	n.mustApply(n.newCommit(hostPod{name: "app"}), lifecycle.Confirmed)
	n.mustApply(n.newCommit(hostPod{name: "app", volumes: []string{"DIR/file Directory", "DIR/new File"}}), lifecycle.Confirmed)
	n.mustApply(n.newCommit(hostPod{name: "app", volumes: []string{"DIR/directory/new File"}}), lifecycle.Refused, "is missing")
	for _, pid := range []int{0, os.Getpid()} {
		if root := rollout.FindKubeletRoot(pid); root != "" {
			t.Errorf("FindKubeletRoot(%d) = %q for a process that is in no container", pid, root)
		}
	}
}

func TestRollout_RefusesAListenAddressThatTheNodeLacks(t *testing.T) {
	const foreign = "--bind-address=" + foreignIP
	scheduler := hostPod{name: "kube-scheduler"}
	becomes := func(want string, after ...hostPod) hostCase {
		return hostCase{before: []hostPod{scheduler}, after: after, want: want}
	}
	moved := hostPod{name: scheduler.name, flags: foreign}
	keepalived := hostPod{name: "keepalived"}
	server := hostPod{name: "kube-apiserver", container: "livenessProbe: {tcpSocket: {host: " + foreignIP + ", port: 6443}}"}
	balanced := hostPod{name: server.name, container: strings.Replace(server.container, foreignIP, foreignName, 1)}
	runHostCases(t, lifecycle.Refused, map[string]hostCase{
		"a probe names another host": {
			before: []hostPod{scheduler, balanced}, after: []hostPod{moved, balanced}, want: foreignIP,
		},
		"another node's address": becomes(`of: "listen address of kube-scheduler for content `, moved),
		"one of etcd's addresses": {
			before: []hostPod{{name: "etcd"}},
			after:  []hostPod{{name: "etcd", flags: "--listen-metrics-urls=http://127.0.0.1:2381,http://" + foreignIP + ":2381"}},
			want:   "it listens on " + foreignIP + ", which",
		},
		"a new Pod has its own network":  becomes(foreignIP, moved, hostPod{name: "web", hasOwnNetwork: true}),
		"a new component adds none":      becomes(foreignIP, moved, hostPod{name: "kube-controller-manager"}),
		"an unchanged Pod has not added": {before: []hostPod{scheduler, keepalived}, after: []hostPod{moved, keepalived}, want: foreignIP},
		"it enters the host's network": {
			before: []hostPod{{name: scheduler.name, flags: foreign, hasOwnNetwork: true}}, after: []hostPod{moved}, want: foreignIP,
		},

		"an address of the node":       becomes("", hostPod{name: scheduler.name, flags: "--bind-address=127.0.0.1"}),
		"all addresses":                becomes("", hostPod{name: scheduler.name, flags: "--bind-address=::"}),
		"a variable":                   becomes("", hostPod{name: scheduler.name, flags: "--bind-address=$(IP)"}),
		"its own network":              becomes("", hostPod{name: scheduler.name, flags: foreign, hasOwnNetwork: true}),
		"a new Pod may add it":         becomes("", moved, keepalived),
		"a new Pod may enter the host": becomes("", moved, hostPod{name: "installer", hasOwnNetwork: true, spec: "hostPID: true"}),
		"an init container may add it": becomes("", hostPod{name: scheduler.name, flags: foreign, spec: "initContainers: [{name: ip, image: 'ip:1'}]"}),
		"the address is not new":       {before: []hostPod{moved}, after: []hostPod{{name: scheduler.name, flags: foreign + " --v=2"}}},
		"the Pods see another network": {before: []hostPod{scheduler, server}, after: []hostPod{moved, server}},
	})
}

func TestRollout_AsksTheHostOnlyAboutANewCommit(t *testing.T) {
	good := hostPod{name: "kube-apiserver", flags: "--etcd-servers=https://127.0.0.1:OPEN"}
	bad := hostPod{
		name:    good.name,
		flags:   "--etcd-servers=https://127.0.0.1:CLOSED --bind-address=" + foreignIP + " --encryption-provider-config=/v0/kms.yaml",
		volumes: []string{"DIR/directory", "DIR/file Directory"},
	}
	for name, prepare := range map[string]func(n *hostNode, next *state.Revision){
		"a bootstrap": func(*hostNode, *state.Revision) {},
		"a rollback": func(n *hostNode, next *state.Revision) {
			n.mustApply(n.newCommit(good), lifecycle.Confirmed)
			next.Source = state.SourceOperator
		},
		"a rollback to the newest commit": func(n *hostNode, next *state.Revision) {
			n.mustApply(n.newCommit(good), lifecycle.Confirmed)
			n.hold(holdAt(*next))
		},
		"the fix of a failed change": func(n *hostNode, _ *state.Revision) {
			n.mustApply(n.newCommit(good), lifecycle.Confirmed)
			n.degrade(n.newCommit(good, hostPod{name: "app"}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newHostNode(t)
			n.writeKMSConfig("kms.yaml", "/v0/kms.sock")
			n.HealthTimeout = 0 // A wait for the socket would fail at once.
			n.rebuild()
			next := n.newCommit(bad)
			prepare(n, &next)
			n.mustApply(next, lifecycle.Confirmed)
		})
	}
}
