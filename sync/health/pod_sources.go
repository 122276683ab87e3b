package health

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// A kubelet terminates no Pod until each of its Pod sources has responded once: the API server in its kubeconfig, and
// its staticPodURL (pkg/kubelet/kubelet.go, deletePod). The functions in this file infer that state for kubelets that do
// not report it.

// podSources finds out whether the kubelet has heard from all its sources of Pods.
type podSources struct {
	*connection
	// mutex guards contact.
	mutex   sync.Mutex
	contact apiServerContact
}

// canReportInitializing reports whether the kubelet's Pods API, if it has one, rejects requests until all sources have
// responded. The alpha version in Kubernetes 1.36 does not (pkg/kubelet/apis/pods/server.go). A kubelet of unknown
// version is assumed to be newer, because the alpha version is disabled by default.
func (s *podSources) canReportInitializing(ctx context.Context) bool {
	text, _ := s.kubeletVersion(ctx) // An unknown version fails to parse.
	v, err := version.ParseMajorMinor(text)
	return err != nil || v.AtLeast(version.MajorMinor(1, 37))
}

// checkInitialized returns ErrKubeletInitializing if the kubelet may still be waiting for a source. That is the case if
// the source is unavailable now and nothing shows that it has responded since the kubelet started. The kubelet's Pods
// and the ready sandboxes serve as evidence, and may be nil.
func (s *podSources) checkInitialized(ctx context.Context, installed render.Manifests, pods []*corev1.Pod, sandboxes []*criv1.PodSandbox) error {
	if s.hasRecordedContact() {
		return nil
	}
	if !s.hasPodFromSource(kubelet.ConfigSourceAPI, pods, sandboxes) && checkAPIServerReady(ctx, s.sourceAPIServerURL(installed)) != nil {
		return ErrKubeletInitializing
	}
	if s.config.StaticPodURL != "" && !s.hasPodFromSource(kubelet.ConfigSourceURL, pods, sandboxes) && s.checkStaticPodURL(ctx) != nil {
		return ErrKubeletInitializing
	}
	return nil
}

// areSourcesAvailable reports whether the kubelet has a known source besides its manifest directory, and all of them
// respond.
func (s *podSources) areSourcesAvailable(ctx context.Context, installed render.Manifests) bool {
	url := s.sourceAPIServerURL(installed)
	hasOnlyURL := s.config.StaticPodURL != "" && s.kubeconfigPath() == ""
	if url == "" && !hasOnlyURL {
		return false
	}
	return checkAPIServerReady(ctx, url) == nil && s.checkStaticPodURL(ctx) == nil
}

// sourceAPIServerURL returns the URL of the API server from which the kubelet gets Pods. If its kubeconfig is unknown,
// the best guess is the API server that this node depends on.
func (s *podSources) sourceAPIServerURL(installed render.Manifests) string {
	return cmp.Or(s.kubeletAPIServerURL(), s.apiServerURL(installed))
}

// hasPodFromSource reports whether the running kubelet has received a Pod from a source. A sandbox counts only if this
// kubelet process created it, because sandboxes outlive a restart of the kubelet.
func (s *podSources) hasPodFromSource(source string, pods []*corev1.Pod, sandboxes []*criv1.PodSandbox) bool {
	if slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.Annotations[kubelet.AnnotationConfigSource] == source }) {
		return true
	}
	var newest int64
	for _, sandbox := range sandboxes {
		if sandbox.Annotations[kubelet.AnnotationConfigSource] == source {
			newest = max(newest, sandbox.CreatedAt)
		}
	}
	return newest > 0 && s.isAfterKubeletStart(newest)
}

// isAfterKubeletStart reports whether a CRI timestamp is known to be later than the start of the running kubelet.
func (s *podSources) isAfterKubeletStart(unixNanos int64) bool {
	process, err := s.client.FindProcess()
	if err != nil {
		return false
	}
	startedAt, err := process.StartedAt()
	return err == nil && unixNanos > startedAt.UnixNano()
}

// checkStaticPodURL returns an error if the kubelet has a staticPodURL that does not respond with 200, the only status
// that the kubelet accepts (pkg/kubelet/config/http.go). Status 401 and 403 count too, because this request lacks the
// kubelet's staticPodURLHeader. The URL may contain credentials, so the server's certificate is verified.
func (s *podSources) checkStaticPodURL(ctx context.Context) error {
	if s.config.StaticPodURL == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, kubelet.RequestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.config.StaticPodURL, nil)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // The body is not read.
	switch response.StatusCode {
	case http.StatusOK, http.StatusUnauthorized, http.StatusForbidden:
		return nil
	default:
		return fmt.Errorf("the staticPodURL returned status %d", response.StatusCode)
	}
}
