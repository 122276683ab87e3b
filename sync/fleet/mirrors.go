package fleet

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// Mirrors reads and deletes the mirror Pods of a node's static Pods. It uses the kubelet's credential, which may read
// and delete only the Pods of its own node (plugin/pkg/admission/noderestriction); see rollout.Mirrors.
type Mirrors struct {
	Kubeconfig string // Kubeconfig is the kubelet's kubeconfig. It is reread on every use.
	Node       string // Node is the node name that the kubelet uses.
	Version    string // Version is the version of perch.
}

// mirrorTimeout limits each request, because the agent blocks on it.
const mirrorTimeout = 3 * time.Second

// CheckRenewable returns an error if the kubelet's credential cannot be loaded.
func (m Mirrors) CheckRenewable() error {
	client, err := m.newClient()
	if err == nil {
		client.Close()
	}
	return err
}

// Find returns the UID and the perch/digest annotation of a Pod's mirror Pod. Both are empty if the mirror Pod does not
// exist. If the request is forbidden, the error wraps fs.ErrPermission.
func (m Mirrors) Find(ctx context.Context, manifest render.Manifest) (uid, digest string, err error) {
	client, err := m.newClient()
	if err != nil {
		return "", "", err
	}
	defer client.Close()
	var found metav1.PartialObjectMetadata
	if err := client.Get(ctx, m.podPath(manifest), &found); err != nil {
		switch {
		case apiclient.HasStatusCode(err, http.StatusNotFound):
			err = nil
		case apiclient.HasStatusCode(err, http.StatusForbidden):
			err = fmt.Errorf("%w: %w", fs.ErrPermission, err)
		}
		return "", "", err
	}
	return string(found.UID), found.Annotations[render.DigestAnnotation], nil
}

// Delete deletes the mirror Pod with the given UID if it still exists. The running Pod is not affected.
func (m Mirrors) Delete(ctx context.Context, manifest render.Manifest, uid string) error {
	client, err := m.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	options := metav1.DeleteOptions{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "DeleteOptions"},
		GracePeriodSeconds: new(int64), Preconditions: &metav1.Preconditions{UID: new(types.UID(uid))}}
	err = client.DoRequest(ctx, http.MethodDelete, m.podPath(manifest), options, nil)
	if apiclient.HasStatusCode(err, http.StatusNotFound, http.StatusConflict) {
		return nil
	}
	return err
}

func (m Mirrors) newClient() (*apiclient.Client, error) {
	return apiclient.New(apiclient.Access{Kubeconfig: m.Kubeconfig, Node: m.Node, Version: m.Version}, mirrorTimeout)
}

func (m Mirrors) podPath(manifest render.Manifest) string {
	return "/api/v1/namespaces/" + manifest.Namespace + "/pods/" + manifest.Name + "-" + strings.ToLower(m.Node)
}
