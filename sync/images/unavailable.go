package images

import (
	"fmt"
	"regexp"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
)

// UnavailableError indicates that an image cannot be pulled or used, so its Pod could not run. A later attempt may
// succeed.
type UnavailableError struct {
	// Image is the image name, including its tag, as the kubelet requests it.
	Image string
	// Pod is the namespace/name of the Pod.
	Pod string
	// UsedBy is the part of the Pod that uses the image, such as "container etcd", "init container certs" or "volume
	// plugins".
	UsedBy string
	Policy corev1.PullPolicy
	// Reason is the cause, with credentials removed.
	Reason string
}

func (e *UnavailableError) Error() string {
	return fmt.Sprintf("image %s for %s of Pod %s (imagePullPolicy %s) is unavailable: %s", e.Image, e.UsedBy, e.Pod, e.Policy, e.Reason)
}

func (i image) newUnavailableError(reason string) error {
	return &UnavailableError{Image: i.name, Pod: i.manifest.String(), UsedBy: i.usedBy, Policy: i.policy, Reason: reason}
}

const credentialProviderHint = "; perch uses the node's config.json and does not run credential-provider plugins; if this node needs one, " +
	"set runtime.pullImages: false to leave pulling to the kubelet"

// authErrorPattern matches authentication and authorization errors from registries and runtimes. The gRPC code is not
// sufficient, because containerd returns Unknown for most of them.
var authErrorPattern = regexp.MustCompile(`(?i): (401|403)\b|unauthori[sz]ed|forbidden|authorization (failed|required)|failed to authorize|authentication required|` +
	`access denied|access to the resource is denied|insufficient_scope|no basic auth credentials|may require (authorization|'docker login')`)

func isAuthError(err error) bool {
	code := status.Code(err)
	return code == codes.Unauthenticated || code == codes.PermissionDenied || authErrorPattern.MatchString(status.Convert(err).Message())
}
