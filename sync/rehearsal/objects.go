package rehearsal

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file creates the objects that the probes need. They exist only in the temporary etcd, so no kubelet runs their Pods.

const (
	objectName    = "perch-rehearsal"
	namespacePath = "/api/v1/namespaces/" + objectName
	replicaLabel  = "replica"
)

// create creates an object once. If admission refuses it, the check cannot be made.
func (p *controlPlane) create(ctx context.Context, collection, kind string, object any) error {
	if p.created[kind] {
		return nil
	}
	err := p.post(ctx, collection, kind, object, nil)
	p.created[kind] = err == nil
	return err
}

// post sends an object, and reads the admitted one into out, unless out is nil.
func (p *controlPlane) post(ctx context.Context, collection, kind string, object, out any) error {
	err := p.server.Access.Admin.Post(ctx, collection, object, out)
	switch status := kubeapi.StatusCode(err); {
	case err == nil, status == http.StatusConflict:
		return nil
	case status == http.StatusBadRequest, status == http.StatusForbidden, status == http.StatusUnprocessableEntity:
		return &denialError{kind: kind, response: err}
	default:
		return fmt.Errorf("create a %s: %w", kind, err)
	}
}

// createNamespace creates a namespace that is exempt from the defaults of Pod Security and PodNodeSelector.
func (p *controlPlane) createNamespace(ctx context.Context) error {
	return p.create(ctx, "/api/v1/namespaces", "Namespace", corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
		Name:        objectName,
		Labels:      map[string]string{"pod-security.kubernetes.io/enforce": "privileged"},
		Annotations: map[string]string{"scheduler.alpha.kubernetes.io/node-selector": ""},
	}})
}

func (p *controlPlane) createServiceAccount(ctx context.Context) error {
	if err := p.createNamespace(ctx); err != nil {
		return err
	}
	return p.create(ctx, namespacePath+"/serviceaccounts", "ServiceAccount", corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: objectName}})
}

func newPodSpec() corev1.PodSpec {
	return corev1.PodSpec{
		ServiceAccountName: objectName,
		Tolerations:        []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		Containers:         []corev1.Container{{Name: "pause", Image: "pause"}},
	}
}

func (p *controlPlane) createPod(ctx context.Context) error {
	if err := p.createServiceAccount(ctx); err != nil {
		return err
	}
	return p.create(ctx, namespacePath+"/pods", "Pod", corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: objectName}, Spec: newPodSpec()})
}

// createReplicaSet creates a Pod first, so that a refusal by admission is not mistaken for an idle controller.
func (p *controlPlane) createReplicaSet(ctx context.Context) error {
	if err := p.createPod(ctx); err != nil {
		return err
	}
	labels := map[string]string{replicaLabel: "true"}
	return p.create(ctx, "/apis/apps/v1/namespaces/"+objectName+"/replicasets", "ReplicaSet", map[string]any{
		"metadata": metav1.ObjectMeta{Name: objectName},
		"spec": map[string]any{
			"selector": metav1.LabelSelector{MatchLabels: labels},
			"template": corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: newPodSpec()},
		},
	})
}

// createNode creates a copy of the real Node if that is possible, and an empty Node otherwise.
func (p *controlPlane) createNode(ctx context.Context) error {
	if err := p.copyNode(ctx); temppod.VerdictOf(err) != temppod.Skipped {
		return err
	}
	capacity := corev1.ResourceList{corev1.ResourcePods: resource.MustParse("10")}
	return p.create(ctx, "/api/v1/nodes", "Node", corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: objectName},
		Spec:       corev1.NodeSpec{Taints: []corev1.Taint{nodeTaint}},
		Status:     corev1.NodeStatus{Capacity: capacity},
	})
}

// copyNode copies this node's Node, which it reads with the kubelet's credential.
func (p *controlPlane) copyNode(ctx context.Context) error {
	if !p.isProtected {
		return errUnprotected
	}
	node, err := p.checker.readRealNode(ctx)
	if err != nil {
		return temppod.NewVerdictError(temppod.Skipped, "the kubelet's credential does not get this node's Node from the cluster")
	}
	return p.create(ctx, "/api/v1/nodes", "copy of the Node", node)
}

// realNode is the part of a Node that a copy needs. The spec and the status stay untyped, so that no field is lost.
type realNode struct {
	Metadata struct {
		Name   string            `json:"name"`
		Labels map[string]string `json:"labels,omitempty"`
	} `json:"metadata"`
	Spec   map[string]any  `json:"spec,omitempty"`
	Status json.RawMessage `json:"status,omitempty"`
}

// readRealNode asks the real cluster only once, and adds nodeTaint to the result.
func (c *checker) readRealNode(ctx context.Context) (*realNode, error) {
	if c.node == nil {
		c.node = &realNode{}
		cluster := c.rehearser.Cluster
		var kubelet kubeapi.Client
		if kubelet, c.nodeErr = cluster.NewKubeletClient(""); c.nodeErr == nil {
			c.nodeErr = kubelet.Get(ctx, kubeapi.NodePath(cluster.NodeName), c.node)
		}
		if spec := c.node.Spec; spec != nil {
			taints, _ := spec["taints"].([]any)
			spec["taints"] = append(taints, nodeTaint)
		}
	}
	return c.node, c.nodeErr
}
