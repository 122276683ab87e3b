package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// A kubelet with a staticPodURL runs the Pods that it finds there beside those of its folder (pkg/kubelet/config/http.go). Of two with one
// name it runs the one that came first, and the other waits. Until the URL has answered once the kubelet ends no Pod at all.

// FromURL returns those of a set that the kubelet has from its staticPodURL, too.
func (n *Node) FromURL(ctx context.Context, set render.Manifests) (render.Manifests, error) {
	if n.config.StaticPodURL == "" {
		return nil, nil
	}
	fromURL, _, err := n.podsFromURL(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return !fromURL[m.Namespace+"/"+n.fullName(m)] }), nil
}

// podsFromURL returns the Pods that the kubelet has from its staticPodURL, by namespace and name. Heard says that the URL has answered the kubelet since that
// started.
func (n *Node) podsFromURL(ctx context.Context) (fromURL map[string]bool, heard bool, err error) {
	fromURL = map[string]bool{}
	sandboxes, err := n.client.ListReadySandboxes(ctx)
	if err != nil {
		return nil, false, err
	}
	for _, s := range sandboxes { // which have the Pod's annotations, and tell of a kubelet that shows no Pods
		if s.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceURL {
			fromURL[s.Labels[kubelet.LabelPodNamespace]+"/"+s.Labels[kubelet.LabelPodName]] = true
		}
	}
	pods, err := n.client.ListPods(ctx)
	heard = err == nil // its Pods API is shut before that
	if err != nil {
		pods, _ = n.client.PollPods(ctx)
	}
	for _, pod := range pods { // those that wait, too
		if pod.Annotations[kubelet.AnnotationConfigSource] == kubelet.ConfigSourceURL {
			fromURL[pod.Namespace+"/"+pod.Name], heard = true, true
		}
	}
	return fromURL, heard, nil
}

// URLReport is what the kubelet has from its staticPodURL.
type URLReport struct {
	Witness          // Healthy: it has answered the kubelet since that started
	Pods    []string `json:"pods"` // namespace/name, with the node's name
}

// reportURL returns nil if the kubelet has no staticPodURL. perch does not request the URL itself: what counts is whether it has answered the kubelet.
func (n *Node) reportURL(ctx context.Context) *URLReport {
	if n.config.StaticPodURL == "" {
		return nil
	}
	fromURL, heard, err := n.podsFromURL(ctx)
	if err == nil && !heard {
		err = errors.New("it is not known to have answered since the kubelet started; until it has, the kubelet ends no Pod")
	}
	pods := slices.AppendSeq([]string{}, maps.Keys(fromURL))
	slices.Sort(pods)
	return &URLReport{witness(withoutSecrets(n.config.StaticPodURL), err), pods}
}

// withoutSecrets is a URL as people may see it; empty if it is none.
func withoutSecrets(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// waitsForSources names the staticPodURL beside the API server where the kubelet may be waiting for either.
func (n *Node) waitsForSources(err error) error {
	if n.config.StaticPodURL == "" || !errors.Is(err, ErrInitialising) {
		return err
	}
	at := strings.TrimSpace("its staticPodURL " + withoutSecrets(n.config.StaticPodURL))
	return fmt.Errorf("%w, or %s has not answered it, for which it waits as well (see that it answers, or take it out of the kubelet's configuration)", err, at)
}
