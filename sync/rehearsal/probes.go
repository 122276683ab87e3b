package rehearsal

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file holds the probes, which use a temporary control plane as its clients would.

var errUnprotected = temppod.NewVerdictError(temppod.Skipped, "no real object is copied to an API server that may let anyone read it")

func (p *controlPlane) probeAuthorization(ctx context.Context) error {
	return p.server.Access.CheckAuthorization(ctx)
}

func (p *controlPlane) probeNodeRestriction(ctx context.Context) error {
	other := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: objectName + "-other"}}
	err := p.server.Access.Kubelet.Post(ctx, "/api/v1/nodes?dryRun=All", other, nil)
	switch status := kubeapi.StatusCode(err); {
	case err == nil:
		return temppod.NewVerdictError(temppod.Failed, "a kubelet may write another Node, which the admission plugin NodeRestriction has prevented so far")
	case status == http.StatusForbidden, status == http.StatusInternalServerError: // See Access.CheckAuthorization.
		return nil
	default:
		return fmt.Errorf("the API server neither allowed nor denied a kubelet's request: %w", err)
	}
}

func (p *controlPlane) probeOwnProbes(ctx context.Context) error {
	server, _ := temppod.FindComponent(p.change.Resulting, controlplane.APIServer)
	return runOwnProbes(ctx, server, p.server.Listeners)
}

func (p *controlPlane) probeKubeletCredential(ctx context.Context) error {
	cluster := p.checker.rehearser.Cluster
	kubelet, err := cluster.NewKubeletClient(p.server.Access.Admin.URL)
	if err != nil {
		return temppod.NewVerdictError(temppod.Skipped, "the kubelet has no credential that perch can use")
	}
	switch err := kubelet.Get(ctx, kubeapi.NodePath(cluster.NodeName), nil); {
	case err == nil, kubeapi.StatusCode(err) == http.StatusNotFound: // The Node may not have been copied.
		return nil
	case kubeapi.IsUntrusted(err):
		return temppod.NewVerdictError(temppod.Failed, "the kubelet rejects the API server's certificate: %v", err)
	case kubeapi.IsDenied(err):
		return temppod.NewVerdictError(temppod.Failed, "the kubelet's request for its Node got %v", err)
	default:
		return fmt.Errorf("the kubelet's request for its Node failed: %w", err)
	}
}

func (p *controlPlane) probeKubeletConnection(ctx context.Context) error {
	if server, _ := temppod.FindComponent(p.change.Resulting, controlplane.APIServer); server.Get("egress-selector-config-file") != "" {
		return temppod.NewVerdictError(temppod.Skipped, "an egress selector routes this connection")
	}
	if err := p.copyNode(ctx); err != nil {
		return err
	}
	// The real kubelet authorizes this request through the real API server.
	switch err := p.server.Access.Admin.Get(ctx, kubeapi.NodePath(p.checker.rehearser.Cluster.NodeName)+"/proxy/healthz", nil); {
	case err == nil:
		return nil
	case kubeapi.IsDenied(err), strings.Contains(err.Error(), "x509:"):
		return temppod.NewVerdictError(temppod.Failed, "a request to the kubelet got %v", err)
	default:
		return fmt.Errorf("a request to the kubelet failed: %w", err)
	}
}

func (p *controlPlane) probeNewTokens(ctx context.Context) error {
	if err := p.createServiceAccount(ctx); err != nil {
		return err
	}
	var issued struct{ Status struct{ Token string } }
	holder := p.server.Access.Admin
	if err := holder.Post(ctx, namespacePath+"/serviceaccounts/"+objectName+"/token", map[string]any{"spec": struct{}{}}, &issued); err != nil {
		return fmt.Errorf("no token was issued: %w", err)
	}
	holder.Token = issued.Status.Token
	switch err := holder.Get(ctx, "/api", nil); {
	case err == nil, kubeapi.StatusCode(err) == http.StatusForbidden:
		return nil
	case kubeapi.IsDenied(err):
		return temppod.NewVerdictError(temppod.Failed, "the API server rejects a token that it has just issued")
	default:
		return fmt.Errorf("a request with a new token failed: %w", err)
	}
}

func (p *controlPlane) probeStoredObjects(ctx context.Context) error {
	if !p.isProtected {
		return errUnprotected
	}
	for _, sample := range p.checker.listSamples() {
		if err := p.server.Access.ReadSample(ctx, sample, sample.APIPath()); temppod.VerdictOf(err) == temppod.Inconclusive {
			return err
		} else if kubeapi.StatusCode(err) != 0 {
			return fmt.Errorf("etcd has %s, and reading one of them returned status %d", sample, kubeapi.StatusCode(err))
		} else if err != nil {
			return fmt.Errorf("etcd has %s, and reading one of them failed: %w", sample, err)
		}
	}
	return nil
}

func (p *controlPlane) probeControllers(ctx context.Context) error {
	if err := p.createReplicaSet(ctx); err != nil {
		return err
	}
	var pods corev1.PodList
	if err := p.server.Access.Admin.Get(ctx, namespacePath+"/pods?labelSelector="+replicaLabel, &pods); err != nil {
		return err
	}
	if len(pods.Items) == 0 {
		return errors.New("a ReplicaSet got no Pod")
	}
	return nil
}

func (p *controlPlane) probeScheduling(ctx context.Context) error {
	if err := p.createNode(ctx); err != nil {
		return err
	}
	if err := p.createPod(ctx); err != nil {
		return err
	}
	var pod corev1.Pod
	if err := p.server.Access.Admin.Get(ctx, namespacePath+"/pods/"+objectName, &pod); err != nil {
		return err
	}
	// The text is errReasonEnforced in k8s.io/kubernetes/pkg/scheduler/framework/plugins/nodeaffinity.
	needsOtherNode := slices.ContainsFunc(pod.Status.Conditions, func(condition corev1.PodCondition) bool {
		return strings.Contains(condition.Message, "scheduler-enforced node affinity")
	})
	switch {
	case pod.Spec.NodeName != "":
		return nil
	case needsOtherNode:
		return temppod.NewVerdictError(temppod.Skipped, "the scheduler runs, but its addedAffinity excludes this node, and a rehearsal has no other")
	default:
		return errors.New("a Pod got no node")
	}
}

// probeRootCA connects as a Pod does: to the address of the kubernetes Service, with the CA from its namespace.
func (p *controlPlane) probeRootCA(ctx context.Context) error {
	if err := p.createNamespace(ctx); err != nil {
		return err
	}
	client := p.server.Access.Admin
	var published corev1.ConfigMap
	if err := client.Get(ctx, namespacePath+"/configmaps/kube-root-ca.crt", &published); err != nil {
		return fmt.Errorf("no root CA was published: %w", err)
	}
	var service corev1.Service
	if err := client.Get(ctx, kubeapi.KubernetesServicePath, &service); err != nil {
		return err
	}
	client.TLS = &tls.Config{ServerName: service.Spec.ClusterIP, RootCAs: x509.NewCertPool()}
	client.TLS.RootCAs.AppendCertsFromPEM([]byte(published.Data["ca.crt"]))
	err := client.Get(ctx, "/version", nil)
	if kubeapi.IsUntrusted(err) {
		return temppod.NewVerdictError(temppod.Failed, "the root CA for Pods does not verify the API server at %s: %v", service.Spec.ClusterIP, err)
	}
	return err
}
