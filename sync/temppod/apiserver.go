package temppod

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/paths"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

const (
	// scratchVolume is the emptyDir that holds the data and sockets of the temporary etcd, and the audit log.
	scratchVolume = "perch-rehearsal"
	scratchDir    = "/perch-rehearsal"
	// EtcdContainer is the name of the container with the etcd of a temporary API server.
	EtcdContainer = "empty-etcd"
	// readyzPath excludes KMS, because the same change may add the plugin.
	readyzPath = "/readyz?exclude=kms-providers"

	// deniedTimeout is how long an API server must deny anonymous requests to /readyz before that counts as ready. Every
	// API server does so until it has created its RBAC roles, and some are configured to do so always.
	deniedTimeout = 2 * time.Second
)

// NewAPIServer returns a Pod with the API server of a manifest and an empty etcd, which the caller can access.
func (r *Runner) NewAPIServer(m render.Manifest, env Environment) (*Pod, error) {
	env.NeedsAccess = true
	pod := r.NewPod(m)
	if err := pod.build(func() error { return r.addComponents(pod, env) }); err != nil {
		return nil, err
	}
	if pod.Access == nil {
		return nil, errors.New("perch cannot read its --token-auth-file")
	}
	return pod, nil
}

// addAPIServer adds an API server and an empty etcd to a temporary Pod. It adds nothing if the node has no etcd image.
func (r *Runner) addAPIServer(pod *Pod, env Environment, server controlplane.Component, container corev1.Container) error {
	invocation, _ := server.Invocation()
	arguments, err := removeFlags(server, invocation.Arguments, isOutwardFlag)
	if err != nil {
		return err
	}
	if err := r.checkRemovedFiles(pod, server); err != nil {
		return err
	}
	etcd, hasEtcd := NewEtcdContainer(slices.Concat(env.Installed, env.Incoming))
	etcdIndex := 0 // The kubelet starts containers in order.
	if !hasEtcd {
		etcd, hasEtcd = NewEtcdContainer(DescribeEtcdImage(r.EtcdImage))
		etcdIndex = len(pod.Object.Spec.Containers) // A pull of this image must not delay the check of the arguments.
	}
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

	scratch := pod.addScratchVolume()
	etcd.VolumeMounts = []corev1.VolumeMount{scratch}
	etcd.SecurityContext = container.SecurityContext // Only the same user can connect to etcd's socket.
	url := fmt.Sprintf("https://127.0.0.1:%d", port)
	files := map[string][]byte{}
	arguments = r.bypassEtcdEgress(pod, server, arguments, files)
	if pod.lacksWebhooks = r.mayHaveStaticWebhooks(pod, server); pod.lacksWebhooks {
		arguments = disableWebhookPlugins(server, arguments)
	}
	if env.NeedsAccess {
		arguments = r.addAccess(pod, server, arguments, url, files)
	}
	if len(files) > 0 {
		r.mountFiles(pod, &container, server.Name, files)
	}
	listeners, _ := server.Listeners()
	for _, listener := range listeners {
		pod.Listeners = append(pod.Listeners, Listener{Listener: listener, Address: strings.TrimPrefix(url, "https://")})
	}
	if pod.Access != nil && env.LoadsSamples {
		if err := r.addEtcdAccess(pod, &etcd); err != nil {
			return err
		}
	}
	pod.Object.Spec.Containers = slices.Insert(pod.Object.Spec.Containers, etcdIndex, etcd)
	container.VolumeMounts = append(slices.Clone(container.VolumeMounts), scratch)
	pod.AddStep(Step{Kind: StepStart, Container: server.Name, Program: server.Name}, container, slices.Concat(invocation.Program, flags, arguments))
	pod.readyzURL = url + readyzPath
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

// removeFlags returns the arguments without the flags for which isRemoved is true. Overriding them is not enough, because a
// repeated --etcd-servers extends the list.
func removeFlags(component controlplane.Component, arguments []string, isRemoved func(name string) bool) ([]string, error) {
	expanded := lists.Map(arguments, component.Expand)
	remaining := slices.Clone(arguments)
	for _, flag := range slices.Backward(controlplane.ParseFlags(expanded)) {
		if !controlplane.IsResolved(flag.Name) {
			return nil, fmt.Errorf("only the kubelet can resolve the name of the flag %s", arguments[flag.Start])
		}
		if isRemoved(flag.Name) {
			remaining = slices.Delete(remaining, flag.Start, flag.End)
		}
	}
	return remaining, nil
}

// checkRemovedFiles returns an error if a flag that a temporary component does not get names a missing host file.
func (r *Runner) checkRemovedFiles(pod *Pod, component controlplane.Component) error {
	for _, flag := range component.Flags() {
		file := component.Get(flag)
		if !component.NeedsUnrehearsedFile(flag) || pod.isUncertain(file) {
			continue
		}
		hostFile, err := controlplane.HostFile(pod.Source.Pod, component.Container, file)
		if err == nil && !paths.IsWithin(hostFile, configmap.Root) && r.Host.IsMissing(hostFile) {
			return &MissingFileError{usedBy: "--" + flag, path: hostFile}
		}
	}
	return nil
}

// NewEtcdContainer returns an empty etcd with the image of the first etcd Pod, and false if there is no such Pod.
//
// It listens only on Unix sockets in the Pod's own directory. Through an open port, any local process could write RBAC rules,
// and then have the temporary API server sign tokens with the cluster's real key.
func NewEtcdContainer(manifests render.Manifests) (corev1.Container, bool) {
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
			Name:            EtcdContainer,
			Image:           member.Container.Image,
			ImagePullPolicy: corev1.PullIfNotPresent,
			WorkingDir:      scratchDir,
			Command:         NewEtcdCommand(executable, scratchDir+"/etcd"),
		}, true
	}
	return corev1.Container{}, false
}

// NewEtcdCommand returns the command of a temporary etcd, which creates its sockets in its working directory.
func NewEtcdCommand(executable, dataDir string) []string {
	return []string{
		executable, "--data-dir=" + dataDir, "--unsafe-no-fsync", "--log-level=error",
		"--listen-client-urls=unix://client:0", "--advertise-client-urls=unix://client:0",
		"--listen-peer-urls=unix://peer:0", "--initial-advertise-peer-urls=unix://peer:0", "--initial-cluster=default=unix://peer:0",
	}
}

// isAPIServerReady probes the API server of a temporary Pod.
func (r *Runner) isAPIServerReady(ctx context.Context, pod *Pod) bool {
	status, err := r.getReadyz(ctx, pod)
	isDenied := status == http.StatusUnauthorized || status == http.StatusForbidden
	switch {
	case err != nil:
		pod.waitingFor = "the API server is not serving"
	case !isDenied:
		pod.deniedSince = time.Time{}
		pod.waitingFor = fmt.Sprintf("the API server's /readyz returns %d", status)
	case pod.deniedSince.IsZero():
		pod.deniedSince = time.Now()
	default:
		return time.Since(pod.deniedSince) >= deniedTimeout
	}
	return err == nil && status == http.StatusOK
}

// getReadyz asks as the administrator if there is one, because some API servers deny anonymous requests.
func (r *Runner) getReadyz(ctx context.Context, pod *Pod) (int, error) {
	if pod.Access == nil {
		return r.Host.Get(ctx, pod.readyzURL)
	}
	err := pod.Access.Admin.Get(ctx, readyzPath, nil)
	if status := kubeapi.StatusCode(err); status != 0 {
		return status, nil
	}
	return http.StatusOK, err
}
