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
)

// The bounds of an Event's fields: pkg/apis/core/validation/events.go.
const (
	mostNote     = 1024
	mostInstance = 128
	mostName     = 200 // of the node's in the Event's, which is a DNS name of 253 at most
)

const eventsPath = "/apis/events.k8s.io/v1/namespaces/default/events"

// create makes an Event about the Node. Its name is derived from its ID, so a retry after a lost answer makes no second one. An Event that the API
// server finds invalid is dropped.
func (c *client) create(ctx context.Context, e Event) error {
	event := c.event(e)
	err := c.ask(ctx, http.MethodPost, eventsPath, event, nil)
	if answered(err, http.StatusForbidden) {
		if old := c.ask(ctx, http.MethodPost, "/api/v1/namespaces/default/events", ofCoreGroup(event), nil); !answered(old, http.StatusForbidden) {
			err = old
		}
	}
	switch {
	case answered(err, http.StatusConflict):
		return nil
	case answered(err, http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity):
		c.Log.WithError(err).WithField("event", e.Reason).Warn("the API server does not take an Event, so there is none")
		return nil
	}
	return err
}

func (c *client) event(e Event) eventsv1.Event {
	sum := sha256.Sum256([]byte(e.ID))
	kind := corev1.EventTypeNormal
	if e.Warning {
		kind = corev1.EventTypeWarning
	}
	return eventsv1.Event{
		TypeMeta:            metav1.TypeMeta{APIVersion: "events.k8s.io/v1", Kind: "Event"},
		ObjectMeta:          metav1.ObjectMeta{Name: strings.TrimRight(c.Node[:min(len(c.Node), mostName)], ".-") + ".perch." + hex.EncodeToString(sum[:8]), Namespace: metav1.NamespaceDefault},
		EventTime:           metav1.NewMicroTime(e.Time),
		ReportingController: "perch",
		ReportingInstance:   c.Node[:min(len(c.Node), mostInstance)],
		Action:              "Sync",
		Reason:              e.Reason,
		// The UID is the name, as in the kubelet's own Events: kubectl describe node looks for both.
		Regarding: corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: c.Node, UID: types.UID(c.Node)},
		Note:      sanitize.Message(e.Message, mostNote),
		Type:      kind,
	}
}

// ofCoreGroup is the same Event as the older API has it. Before Kubernetes 1.35 that is the only one in which a kubelet's credential may
// create Events (NodeRules in plugin/pkg/auth/authorizer/rbac/bootstrappolicy/policy.go, of 1.34.4 and 1.35.4).
func ofCoreGroup(e eventsv1.Event) corev1.Event {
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
