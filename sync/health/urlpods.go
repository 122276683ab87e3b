package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// A kubelet with a staticPodURL runs the Pods from that URL in addition to those in the manifest directory
// (pkg/kubelet/config/http.go). If two Pods have the same name, the first one runs and the other waits. The kubelet
// does not terminate any Pod until the URL has responded once.

// FindURLConflicts returns the manifests whose Pods are also defined by the kubelet's staticPodURL.
func (n *Node) FindURLConflicts(ctx context.Context, manifests render.Manifests) (render.Manifests, error) {
	if n.config.StaticPodURL == "" {
		return nil, nil
	}
	fromURL, _, err := n.listURLPods(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(manifests), func(m render.Manifest) bool { return !fromURL[m.Namespace+"/"+n.staticPodName(m)] }), nil
}

// listURLPods returns the namespace/name of each Pod that the kubelet got from its staticPodURL, and whether the URL is
// known to have responded since the kubelet started.
func (n *Node) listURLPods(ctx context.Context) (fromURL map[string]bool, hasResponded bool, err error) {
	fromURL = map[string]bool{}
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, false, err
	}
	// Sandboxes carry the Pod's annotations and are available even if the kubelet does not expose its Pods.
	for _, s := range sandboxes {
		if s.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceURL {
			fromURL[s.Labels[kubelet.LabelPodNamespace]+"/"+s.Labels[kubelet.LabelPodName]] = true
		}
	}
	pods, err := n.client.ListPods(ctx)
	if err == nil && n.sources.canReportInitializing(ctx) {
		// The Pods API rejects requests until the URL has responded.
		hasResponded = true
	} else if !errors.Is(err, ErrKubeletInitializing) {
		hasResponded = n.sources.hasRecordedContact() || n.sources.hasPodFromSource(kubelet.ConfigSourceURL, nil, sandboxes)
	}
	if err != nil {
		pods, _ = n.client.PollPods(ctx)
	}
	// Unlike the sandboxes, this list includes Pods that have not started.
	for _, pod := range pods {
		if pod.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceURL {
			fromURL[pod.Namespace+"/"+pod.Name] = true
			hasResponded = true
		}
	}
	return fromURL, hasResponded, nil
}

// URLReport describes the kubelet's staticPodURL. The endpoint counts as healthy if it has responded since the kubelet
// started.
type URLReport struct {
	EndpointStatus
	// Pods holds the namespace/name of each Pod from the URL, including the node name suffix.
	Pods []string `json:"pods"`
}

// reportStaticPodURL returns the state of the kubelet's staticPodURL, or nil if there is none. It does not request the
// URL, because only the kubelet's own requests matter.
func (n *Node) reportStaticPodURL(ctx context.Context) *URLReport {
	if n.config.StaticPodURL == "" {
		return nil
	}
	fromURL, hasResponded, err := n.listURLPods(ctx)
	if err == nil && !hasResponded {
		err = errors.New("no response has been observed since the kubelet started; the kubelet does not terminate Pods until the URL responds")
	}
	pods := slices.AppendSeq([]string{}, maps.Keys(fromURL))
	slices.Sort(pods)
	return &URLReport{newEndpointStatus(sanitize.URL(n.config.StaticPodURL, ""), err), pods}
}

// addStaticPodURLHint extends ErrKubeletInitializing with the staticPodURL, if there is one, because the kubelet may be
// waiting for either source.
func (n *Node) addStaticPodURLHint(err error) error {
	if n.config.StaticPodURL == "" || !errors.Is(err, ErrKubeletInitializing) {
		return err
	}
	description := strings.TrimSpace("its staticPodURL " + sanitize.URL(n.config.StaticPodURL, ""))
	return fmt.Errorf("%w, or %s has not responded (make sure that the URL is reachable, or remove it from the kubelet configuration)", err, description)
}
