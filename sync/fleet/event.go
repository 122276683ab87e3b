package fleet

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strings"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// These are the limits on an Event's fields (pkg/apis/core/validation/events.go).
const (
	maxEventNoteBytes     = 1024
	maxEventInstanceBytes = 128
	maxEventNodeNameBytes = 200 // The node name is part of the Event name, which is limited to 253 bytes.
)

const eventsPath = "/apis/events.k8s.io/v1/namespaces/default/events"

// createEvent creates an Event for the Node. Its name is derived from its ID, so retrying after a lost response does
// not create a duplicate. An Event that the API server rejects as invalid is dropped.
func (c *apiClient) createEvent(ctx context.Context, e Event) error {
	event := buildEvent(c.Node, e)
	err := c.DoRequest(ctx, http.MethodPost, eventsPath, event, nil)
	if apiclient.HasStatusCode(err, http.StatusForbidden) {
		if coreErr := c.DoRequest(ctx, http.MethodPost, "/api/v1/namespaces/default/events", toCoreEvent(event), nil); !apiclient.HasStatusCode(coreErr, http.StatusForbidden) {
			err = coreErr
		}
	}
	switch {
	case apiclient.HasStatusCode(err, http.StatusConflict):
		return nil
	case apiclient.HasStatusCode(err, http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity):
		c.Log.WithError(err).WithField("event", e.Reason).Warn("dropping an Event that the API server rejected")
		return nil
	}
	return err
}

// NewEventRequest returns the request that creates an Event for a node.
func NewEventRequest(node string, e Event) apiclient.Request {
	return apiclient.Request{Method: http.MethodPost, Path: eventsPath, Body: buildEvent(node, e)}
}

func buildEvent(node string, e Event) eventsv1.Event {
	sum := sha256.Sum256([]byte(e.ID))
	kind := corev1.EventTypeNormal
	if e.Warning {
		kind = corev1.EventTypeWarning
	}
	return eventsv1.Event{
		TypeMeta:            metav1.TypeMeta{APIVersion: "events.k8s.io/v1", Kind: "Event"},
		ObjectMeta:          metav1.ObjectMeta{Name: strings.TrimRight(node[:min(len(node), maxEventNodeNameBytes)], ".-") + ".perch." + hex.EncodeToString(sum[:8]), Namespace: metav1.NamespaceDefault},
		EventTime:           metav1.NewMicroTime(e.Time),
		ReportingController: "perch",
		ReportingInstance:   node[:min(len(node), maxEventInstanceBytes)],
		Action:              "Sync",
		Reason:              e.Reason,
		// The UID is the node name, as in the kubelet's own Events. `kubectl describe node` matches both forms.
		Regarding: corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: node, UID: types.UID(node)},
		Note:      sanitize.Message(e.Message, maxEventNoteBytes),
		Type:      kind,
	}
}

// toCoreEvent converts an Event to the core API group. Before Kubernetes 1.35, that is the only group in which a
// kubelet's credential may create Events (compare NodeRules in
// plugin/pkg/auth/authorizer/rbac/bootstrappolicy/policy.go in 1.34.4 and 1.35.4).
func toCoreEvent(e eventsv1.Event) corev1.Event {
	return corev1.Event{
		TypeMeta:            metav1.TypeMeta{APIVersion: "v1", Kind: "Event"},
		ObjectMeta:          e.ObjectMeta,
		EventTime:           e.EventTime,
		ReportingController: e.ReportingController,
		ReportingInstance:   e.ReportingInstance,
		Action:              e.Action,
		Reason:              e.Reason,
		InvolvedObject:      e.Regarding,
		Message:             e.Note,
		Type:                e.Type,
	}
}
