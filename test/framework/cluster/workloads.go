package cluster

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/test/framework/node"
)

var (
	//go:embed workloads.yaml
	workloadsTemplate string
	//go:embed webhook.yaml
	webhookTemplate string
	//go:embed client.yaml
	clientTemplate string
)

// WebhookName is the name of the fail-closed webhook, which appears in the API server's errors.
const WebhookName = "policy.perch.test"

const webhookDeploymentPath = "/apis/apps/v1/namespaces/policy/deployments/webhook"

// podSubnet returns the Pod addresses of a node. Only the nodes have routes to them.
func podSubnet(i int) string { return fmt.Sprintf("198.19.%d.0/24", i+1) }

// routePodSubnets gives each node a route to the Pods of the others.
func (c *Cluster) routePodSubnets(ctx context.Context) error {
	for _, from := range c.Nodes {
		for _, to := range c.Nodes {
			if from == to {
				continue
			}
			if _, err := from.Do(ctx, "ip", "route", "add", to.Member().PodSubnet, "via", to.IP); err != nil {
				return err
			}
		}
	}
	return nil
}

// StartWorkloads puts a running cluster with Options.InUse to use. It returns once kube-proxy, CoreDNS, a Deployment and a
// fail-closed webhook for Pods work, and a client Pod reaches that Deployment by the name of its Service.
func (c *Cluster) StartWorkloads(ctx context.Context) error {
	if err := c.deployWorkloads(ctx); err != nil {
		return err
	}
	return c.StartClientPod(ctx)
}

func (c *Cluster) deployWorkloads(ctx context.Context) error {
	pair := certtest.New(certtest.Leaf("webhook", "webhook.policy.svc"), nil)
	values := map[string]string{
		"Endpoint":       c.URL,
		"Certificate":    base64.StdEncoding.EncodeToString([]byte(pair.CertificatePEM())),
		"Key":            base64.StdEncoding.EncodeToString([]byte(pair.KeyPEM())),
		"WebhookName":    WebhookName,
		"AppImage":       node.App1,
		"CoreDNSImage":   node.CoreDNSImage,
		"KubeProxyImage": node.KubeProxyImage,
		"WorkloadImage":  node.WorkloadImage,
	}
	if err := c.applyTemplate(ctx, workloadsTemplate, values); err != nil {
		return err
	}
	for _, path := range []string{
		"/apis/apps/v1/namespaces/kube-system/deployments/coredns", "/apis/apps/v1/namespaces/default/deployments/web", webhookDeploymentPath,
	} {
		if err := c.waitForDeployment(ctx, path); err != nil {
			return err
		}
	}
	return c.applyTemplate(ctx, webhookTemplate, values)
}

// StartClientPod returns once a new Pod on the first node has reached a Service by its name.
func (c *Cluster) StartClientPod(ctx context.Context) error {
	oldLogs, err := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "pods-logs", "default_client_*"))
	for _, dir := range oldLogs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	if err != nil {
		return err
	}
	values := map[string]string{"WorkloadImage": node.WorkloadImage, "ClientNode": c.Nodes[0].Name}
	if err := c.applyTemplate(ctx, clientTemplate, values); err != nil {
		return err
	}
	return until(ctx, func() error {
		requests, err := c.ReadServiceRequests()
		if err == nil && requests.Answered == 0 {
			err = fmt.Errorf("the client Pod has not reached its Service: %q", requests.Failures)
		}
		return err
	})
}

// applyTemplate retries, because a namespace gets its ServiceAccount, and a Service its rules, only after a moment.
func (c *Cluster) applyTemplate(ctx context.Context, text string, values map[string]string) error {
	parsed, err := template.New("objects").Option("missingkey=error").Parse(text)
	if err != nil {
		return err
	}
	var objects bytes.Buffer
	if err := parsed.Execute(&objects, values); err != nil {
		return err
	}
	return until(ctx, func() error { return c.Apply(ctx, objects.Bytes()) })
}

func (c *Cluster) waitForDeployment(ctx context.Context, path string) error {
	return until(ctx, func() error {
		var deployment appsv1.Deployment
		if err := c.Do(ctx, http.MethodGet, path, nil, &deployment); err != nil {
			return err
		}
		want, status := *deployment.Spec.Replicas, deployment.Status
		if status.ObservedGeneration < deployment.Generation || status.Replicas != want || status.AvailableReplicas != want {
			return fmt.Errorf("deployment %s has %d available replicas, want %d", deployment.Name, status.AvailableReplicas, want)
		}
		return nil
	})
}

// SetWebhookBackend starts or stops the Pod behind the webhook, and returns once admission works or fails accordingly.
func (c *Cluster) SetWebhookBackend(ctx context.Context, isRunning bool) error {
	replicas := 0
	if isRunning {
		replicas = 1
	}
	patch := map[string]any{"spec": map[string]int{"replicas": replicas}}
	if err := until(ctx, func() error { return c.Do(ctx, http.MethodPatch, webhookDeploymentPath, patch, nil) }); err != nil {
		return err
	}
	return until(ctx, func() error {
		err := c.CheckAdmission(ctx, c.Nodes[0])
		switch {
		case isRunning:
			return errors.Join(err, c.CheckAdmission(ctx, c.Nodes[1]), c.CheckAdmission(ctx, c.Nodes[2]))
		case err == nil || !strings.Contains(err.Error(), WebhookName):
			return errors.Join(errors.New("the webhook does not fail yet"), err)
		default:
			return nil
		}
	})
}

// ExtendWebhookToAgents makes the webhook match the Nodes and the Leases that the agents write too.
func (c *Cluster) ExtendWebhookToAgents(ctx context.Context) error {
	const path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/policy"
	var configuration admissionv1.ValidatingWebhookConfiguration
	if err := c.Do(ctx, http.MethodGet, path, nil, &configuration); err != nil {
		return err
	}
	rule := &configuration.Webhooks[0].Rules[0]
	rule.APIGroups = append(rule.APIGroups, "coordination.k8s.io")
	rule.Resources = append(rule.Resources, "nodes", "leases")
	rule.Operations = append(rule.Operations, admissionv1.Update)
	return c.Do(ctx, http.MethodPut, path, configuration, nil)
}

// CheckAdmission returns an error unless the API server of a node would create an ordinary Pod.
func (c *Cluster) CheckAdmission(ctx context.Context, m *Member) error {
	direct := &admin{url: "https://" + m.IP + ":6443", client: c.admin.client}
	pod := map[string]any{
		"metadata": map[string]string{"name": "dry-run"},
		"spec":     map[string]any{"containers": []map[string]string{{"name": "app", "image": node.App1}}},
	}
	return direct.do(ctx, http.MethodPost, "/api/v1/namespaces/default/pods?dryRun=All", pod, nil)
}

// ServiceRequests summarizes the requests of the client Pod.
type ServiceRequests struct {
	Answered int
	// Failures holds the error of each failed request since the first answer, or of all requests if there was none.
	Failures []string
}

// ReadServiceRequests reads the log of the client Pod from its node, so it needs no API server.
func (c *Cluster) ReadServiceRequests() (ServiceRequests, error) {
	var requests ServiceRequests
	files, err := filepath.Glob(filepath.Join(c.Nodes[0].Dir, "pods-logs", "default_client_*", "client", "*.log"))
	if err != nil || len(files) != 1 {
		return requests, errors.Join(fmt.Errorf("the client Pod has started %d times, want once", len(files)), err)
	}
	log, err := os.ReadFile(files[0])
	for line := range strings.Lines(string(log)) {
		switch _, result, _ := strings.Cut(strings.TrimSpace(line), " F "); {
		case strings.HasPrefix(result, "failed"):
			requests.Failures = append(requests.Failures, line)
		case result == "ok":
			if requests.Answered == 0 {
				requests.Failures = nil
			}
			requests.Answered++
		}
	}
	return requests, err
}
