package rehearsal

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

const (
	// scratchVolume is the emptyDir that holds the data and sockets of the temporary etcd, and the audit log.
	scratchVolume = "perch-rehearsal"
	scratchDir    = "/perch-rehearsal"
	etcdContainer = "empty-etcd"

	// deniedTimeout is how long an API server must deny anonymous requests to /readyz before that counts as ready. Every
	// API server does so until it has created its RBAC roles, and some are configured to do so always.
	deniedTimeout = 2 * time.Second
)

// addAPIServer adds an API server and an empty etcd to a temporary Pod. It adds nothing if the node has no etcd image.
func (r *Rehearser) addAPIServer(t *trial, change Change, server controlplane.Component, container corev1.Container) error {
	invocation, _ := server.Invocation()
	arguments, err := removeOutwardFlags(server, invocation.Arguments)
	if err != nil {
		return err
	}
	if err := r.checkRemovedFiles(t, server); err != nil {
		return err
	}
	etcd, hasEtcd := newEtcdContainer(slices.Concat(change.Installed, change.Incoming))
	if !hasEtcd {
		return nil
	}
	port, err := r.Host.FreePort()
	if err != nil {
		return err
	}
	flags := []string{"--etcd-servers=unix://" + scratchDir + "/client:0", "--bind-address=127.0.0.1", "--secure-port=" + strconv.Itoa(port)}
	if server.Get("audit-log-path") != "" {
		flags = append(flags, "--audit-log-path="+scratchDir+"/audit.log")
	}
	arguments = append(arguments, advertiseFlags(server)...)

	scratch := corev1.VolumeMount{Name: scratchVolume, MountPath: scratchDir}
	t.pod.Spec.Volumes = append(t.pod.Spec.Volumes, corev1.Volume{Name: scratchVolume, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	etcd.VolumeMounts = []corev1.VolumeMount{scratch}
	etcd.SecurityContext = container.SecurityContext // Only the same user can connect to etcd's socket.
	// The kubelet starts containers in order.
	t.pod.Spec.Containers = slices.Insert(t.pod.Spec.Containers, 0, etcd)
	container.VolumeMounts = append(slices.Clone(container.VolumeMounts), scratch)
	t.addStep(step{kind: stepStart, container: server.Name, program: server.Name}, container, slices.Concat(invocation.Program, flags, arguments))
	// The same change may add the KMS plugin.
	t.readyzURL = fmt.Sprintf("https://127.0.0.1:%d/readyz?exclude=kms-providers", port)
	return nil
}

// advertiseFlags returns the flags that keep the new bind address from affecting the advertised address.
//
// An API server without an address to advertise uses its bind address. If that is a loopback or wildcard address, it uses
// the address of the default route, and exits if there is none (k8s.io/apimachinery/pkg/util/net, ResolveBindAddress).
func advertiseFlags(server controlplane.Component) []string {
	if advertised := server.Get("advertise-address"); advertised != "" && !net.ParseIP(advertised).IsUnspecified() {
		return nil
	}
	// The endpoint reconciler rejects a loopback address, and an address of another family than that of the Services.
	flags := []string{"--endpoint-reconciler-type=none"}
	bindAddress := server.Get("bind-address")
	ip := net.ParseIP(bindAddress)
	if needsDefaultRoute := bindAddress == "" || ip.IsUnspecified() || ip.IsLoopback(); !needsDefaultRoute {
		flags = append(flags, "--advertise-address=127.0.0.1")
	}
	return flags
}

// isOutwardFlag reports whether a flag makes the API server use a resource of the real one, or send records elsewhere.
func isOutwardFlag(name string) bool {
	exact := []string{"bind-address", "secure-port", "debug-socket-path", "audit-log-path", "audit-webhook-config-file", "tracing-config-file"}
	return strings.HasPrefix(name, "etcd-") || slices.Contains(exact, name)
}

// removeOutwardFlags returns the arguments without those for which isOutwardFlag is true. Overriding them is not enough,
// because a repeated --etcd-servers extends the list.
func removeOutwardFlags(server controlplane.Component, arguments []string) ([]string, error) {
	var remaining []string
	lacksValue := false // The previous word was a removed flag whose value may follow.
	for _, argument := range arguments {
		flag, isFlag := strings.CutPrefix(server.Expand(argument), "--")
		name, _, hasValue := strings.Cut(flag, "=")
		switch {
		case isFlag && !controlplane.IsResolved(name):
			return nil, fmt.Errorf("only the kubelet can resolve the name of the flag %s", argument)
		case isFlag && isOutwardFlag(strings.ReplaceAll(name, "_", "-")):
			lacksValue = !hasValue
		case !isFlag && lacksValue:
			lacksValue = false
		default:
			lacksValue = false
			remaining = append(remaining, argument)
		}
	}
	return remaining, nil
}

// checkRemovedFiles returns an error if a flag that the temporary API server does not get names a missing host file.
func (r *Rehearser) checkRemovedFiles(t *trial, server controlplane.Component) error {
	for _, flag := range server.Flags() {
		file := server.Get(flag)
		isUncertain := slices.ContainsFunc(t.uncertainPaths, func(dir string) bool { return isWithin(file, dir) })
		if !isOutwardFlag(flag) || !strings.HasSuffix(flag, "file") || isUncertain {
			continue
		}
		hostFile, err := controlplane.HostFile(t.source.Pod, server.Container, file)
		if err == nil && !isWithin(hostFile, configmap.Root) && r.Host.IsMissing(hostFile) {
			return &missingFileError{usedBy: "--" + flag, path: hostFile}
		}
	}
	return nil
}

// newEtcdContainer returns an empty etcd with the image of the first etcd Pod, and false if there is no such Pod.
//
// It listens only on Unix sockets in the Pod's own directory. Through a port, any local process could write RBAC rules,
// and then have the temporary API server sign tokens with the cluster's real key.
func newEtcdContainer(manifests render.Manifests) (corev1.Container, bool) {
	for _, m := range manifests {
		member, isEtcd := controlplane.Find(m.Pod, controlplane.Etcd)
		if !isEtcd {
			continue
		}
		executable := controlplane.Etcd
		if invocation, isDirect := member.Invocation(); isDirect {
			executable = invocation.Program[len(invocation.Program)-1]
		}
		return corev1.Container{
			Name:            etcdContainer,
			Image:           member.Container.Image,
			ImagePullPolicy: corev1.PullIfNotPresent,
			WorkingDir:      scratchDir,
			Command: []string{
				executable, "--data-dir=" + scratchDir + "/etcd", "--unsafe-no-fsync", "--log-level=error",
				"--listen-client-urls=unix://client:0", "--advertise-client-urls=unix://client:0",
				"--listen-peer-urls=unix://peer:0", "--initial-advertise-peer-urls=unix://peer:0", "--initial-cluster=default=unix://peer:0",
			},
		}, true
	}
	return corev1.Container{}, false
}

// isAPIServerReady probes the API server of a trial.
func (r *Rehearser) isAPIServerReady(ctx context.Context, t *trial) bool {
	status, err := r.Host.Get(ctx, t.readyzURL)
	isDenied := status == http.StatusUnauthorized || status == http.StatusForbidden
	switch {
	case err != nil:
		t.waitingFor = "the API server is not serving"
	case !isDenied:
		t.deniedSince = time.Time{}
		t.waitingFor = fmt.Sprintf("the API server's /readyz returns %d", status)
	case t.deniedSince.IsZero():
		t.deniedSince = time.Now()
	default:
		return time.Since(t.deniedSince) >= deniedTimeout
	}
	return err == nil && status == http.StatusOK
}
