package rehearsal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/render/configmap"
)

// This file builds the temporary controller manager and scheduler. They keep their real credentials, so every setting that
// could lead them to the real cluster is replaced.

// These are the names of the generated files of a client.
const (
	kubeconfigFile      = "kubeconfig"
	schedulerConfigFile = "scheduler.json"
	signingCertFile     = "signing.crt"
	signingKeyFile      = "signing.key"
)

// startClient starts a controller manager or a scheduler, or records why that is not possible.
func (p *controlPlane) startClient(ctx context.Context, name string) {
	if p.clients[name] != nil || p.clientErrs[name] != nil {
		return
	}
	r := p.checker.rehearser
	client, exists := findComponent(p.change.Resulting, name)
	if !exists {
		p.clientErrs[name] = newVerdictError(Skipped, "this node runs no %s", name)
		return
	}
	// The controller manager exits unless /healthz succeeds (k8s.io/controller-manager/app, WaitForAPIServer). Unlike the
	// readiness of a rehearsal, that includes the KMS plugins.
	if name == controlplane.ControllerManager && kubeapi.StatusCode(p.server.access.admin.Get(ctx, "/healthz", nil)) == http.StatusInternalServerError {
		p.clientErrs[name] = newVerdictError(Skipped, "%s needs a healthy API server, and a KMS plugin may not run yet", name)
		return
	}
	t := r.newTrial(client.manifest)
	switch err := t.build(func() error { return r.addClient(t, p.change, client.Component, p.server.access.admin.URL) }); {
	case errors.As(err, new(*missingFileError)):
		p.clientErrs[name] = newVerdictError(Failed, "%v", err)
	case verdictOf(err) == Failed:
		p.clientErrs[name] = err
	case err != nil:
		p.clientErrs[name] = newVerdictError(Skipped, "%s cannot be rehearsed: %v", name, err)
	default:
		if err := r.startTrials(ctx, p.checker.lock, []*trial{t}); err != nil {
			p.clientErrs[name] = newVerdictError(Inconclusive, "the API server was rehearsed alone: %v", err)
			return
		}
		p.clients[name] = t
	}
}

// addClient adds a controller manager or a scheduler that uses the API server at serverURL.
func (r *Rehearser) addClient(t *trial, change Change, client controlplane.Component, serverURL string) error {
	invocation, err := findInvocation(client)
	if err != nil {
		return err
	}
	if err := checkIsolation(t, client); err != nil {
		return err
	}
	container, err := r.copyContainer(t, change, client.Container)
	if err != nil {
		return err
	}
	arguments, err := removeFlags(client, invocation.Arguments, isOutwardClientFlag)
	if err != nil {
		return err
	}
	if err := r.checkRemovedFiles(t, client, isOutwardClientFlag); err != nil {
		return err
	}
	files := map[string][]byte{}
	flags := []string{"--master=" + serverURL, "--kubeconfig=" + path.Join(filesDir, kubeconfigFile), "--secure-port=0"}
	realKubeconfig := client.Get("kubeconfig")
	if client.Get("config") != "" { // The scheduler then ignores --kubeconfig (cmd/kube-scheduler/app/options, ApplyTo).
		if files[schedulerConfigFile], realKubeconfig, err = r.rewriteSchedulerConfig(t, client); err != nil {
			return err
		}
		flags = append(flags, "--config="+path.Join(filesDir, schedulerConfigFile))
	}
	if files[kubeconfigFile], err = r.rewriteKubeconfig(t, client, realKubeconfig, serverURL); err != nil {
		return err
	}
	if client.Name == controlplane.ControllerManager {
		// Any local process can reach the temporary API server, and must not get a certificate from the real CA there.
		if files[signingCertFile], files[signingKeyFile], err = generateCertificate(); err != nil {
			return err
		}
		flags = append(flags, "--cluster-signing-cert-file="+path.Join(filesDir, signingCertFile), "--cluster-signing-key-file="+path.Join(filesDir, signingKeyFile))
		// On an empty etcd, it first creates a service account for each controller. Its own flags come later and take precedence.
		flags = append(flags, "--kube-api-qps=1000", "--kube-api-burst=1000")
	}
	r.mountFiles(t, &container, client.Name, files)
	t.isClient = true
	t.pod.Spec.ActiveDeadlineSeconds = new(int64(controlPlaneDeadline / time.Second))
	t.addStep(step{kind: stepStart, container: client.Name, program: client.Name}, container, slices.Concat(invocation.Program, flags, arguments))
	return nil
}

// checkIsolation returns an error if a client could not reach the temporary API server, or could reach more than that.
func checkIsolation(t *trial, client controlplane.Component) error {
	provider := client.Get("cloud-provider")
	switch {
	case !t.pod.Spec.HostNetwork:
		return errors.New("it does not use the host's network")
	case provider != "" && provider != "external", client.Get("external-cloud-volume-plugin") != "":
		return errors.New("it would manage resources at its cloud provider")
	case client.Name == controlplane.ControllerManager && client.Get("config") != "":
		return errors.New("its --config may lead to the real cluster")
	default:
		return nil
	}
}

// isOutwardClientFlag reports whether a flag leads a client to the real cluster, to the real client's port or to a real CA.
func isOutwardClientFlag(name string) bool {
	isSigningFile := strings.HasPrefix(name, "cluster-signing-") && strings.HasSuffix(name, "-file")
	return isSigningFile || strings.HasSuffix(name, "kubeconfig") || slices.Contains([]string{"master", "config", "bind-address", "secure-port"}, name)
}

// rewriteSchedulerConfig returns a scheduler's configuration with the temporary kubeconfig and without extenders, which may
// bind real Pods. It also returns the path of the real kubeconfig.
func (r *Rehearser) rewriteSchedulerConfig(t *trial, scheduler controlplane.Component) (config []byte, realKubeconfig string, err error) {
	data, err := r.readFile(t, scheduler, "--config", scheduler.Get("config"))
	if err != nil {
		return nil, "", err
	}
	// The scheduler's decoder is strict and case-sensitive as well (pkg/scheduler/apis/config/scheme).
	var fields map[string]json.RawMessage
	connection := map[string]any{}
	text, err := yaml.YAMLToJSONStrict(data)
	if err == nil {
		err = json.Unmarshal(text, &fields)
	}
	if raw := fields["clientConnection"]; err == nil && raw != nil {
		err = json.Unmarshal(raw, &connection)
	}
	if err != nil {
		return nil, "", &verdictError{verdict: Failed, message: scheduler.Get("config") + " is malformed", output: err.Error()}
	}
	realKubeconfig, _ = connection["kubeconfig"].(string)
	if realKubeconfig == "" {
		return nil, "", newVerdictError(Failed, "%s lacks clientConnection.kubeconfig, and with --config the scheduler ignores --kubeconfig", scheduler.Get("config"))
	}
	connection["kubeconfig"] = path.Join(filesDir, kubeconfigFile)
	if fields["clientConnection"], err = json.Marshal(connection); err != nil {
		return nil, "", err
	}
	delete(fields, "extenders")
	config, err = json.Marshal(fields)
	return config, realKubeconfig, err
}

// rewriteKubeconfig returns a kubeconfig with the credential and the trust of a client's own, and serverURL as its only server.
func (r *Rehearser) rewriteKubeconfig(t *trial, client controlplane.Component, file, serverURL string) ([]byte, error) {
	data, err := r.readFile(t, client, "its kubeconfig", file)
	if err != nil {
		return nil, err
	}
	config, err := kubeconfig.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	config.ResolvePaths(path.Dir(file))
	cluster, user, err := config.Current()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if user.UsesPlugin() {
		return nil, errors.New("a plugin provides its credential")
	}
	cluster.TLSServerName = kubeapi.ServerName(cluster) // kubeadm's serving certificate does not list 127.0.0.1.
	cluster.Server = serverURL
	cluster.ProxyURL = ""
	return kubeconfig.Encode(cluster, user)
}

// readFile returns a file as a component sees it. The error is a missingFileError if the file definitely does not exist.
func (r *Rehearser) readFile(t *trial, c controlplane.Component, usedBy, file string) ([]byte, error) {
	data, err := r.Cluster.Volumes.ReadMountedFile(t.source, c.Container, file)
	if err == nil {
		return data, nil
	}
	hostFile, _ := controlplane.HostFile(t.source.Pod, c.Container, file) // A file without a host path may be in the image.
	isMissing := errors.Is(err, fs.ErrNotExist) && (isWithin(hostFile, configmap.Root) || r.Host.IsMissing(hostFile))
	if isMissing && !t.isUncertain(file) {
		return nil, &missingFileError{usedBy: usedBy, path: file}
	}
	return nil, fmt.Errorf("read %s: %w", usedBy, err)
}
