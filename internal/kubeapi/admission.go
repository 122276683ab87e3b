package kubeapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// AdmissionTimeout outlasts the 30 seconds that a webhook may take, and the 34 seconds after which the API server gives up
// on a write (requestTimeoutUpperBound in k8s.io/apiserver/pkg/endpoints/handlers).
const AdmissionTimeout = 35 * time.Second

// admissionPath appears in the audit log, which the manual documents.
const admissionPath = "/api/v1/namespaces/default/pods?dryRun=All"

// CheckAdmission sends the dry run of a Pod with a kubelet's client, and returns an error unless admission gives a verdict.
// A denial is a verdict. The Pod is a mirror Pod, because NodeRestriction denies a kubelet's other Pods before any webhook
// runs (plugin/pkg/admission/noderestriction, admitPodCreate).
func (c Client) CheckAdmission(ctx context.Context, node string) error {
	nodeUID, err := c.readUID(ctx, NodePath(node))
	if err != nil {
		return fmt.Errorf("get Node %s: %w", node, err)
	}
	c.Timeout = AdmissionTimeout
	if err := c.Post(ctx, admissionPath, newProbePod(node, nodeUID), nil); !isVerdict(err) {
		return err
	}
	return nil
}

// newProbePod returns a mirror Pod that the Pod Security level "restricted" allows, so that the request reaches the webhooks.
func newProbePod(node, nodeUID string) any {
	type object = map[string]any
	return object{
		"apiVersion": "v1",
		"kind":       "Pod",
		"metadata": object{
			"name":            "perch-probe",
			"annotations":     object{"kubernetes.io/config.mirror": "probe"},
			"ownerReferences": []object{{"apiVersion": "v1", "kind": "Node", "name": node, "uid": nodeUID, "controller": true}},
		},
		"spec": object{
			"nodeName": node,
			"containers": []object{{
				"name":  "probe",
				"image": "probe",
				"securityContext": object{
					"runAsNonRoot":             true,
					"allowPrivilegeEscalation": false,
					"capabilities":             object{"drop": []string{"ALL"}},
					"seccompProfile":           object{"type": "RuntimeDefault"},
				},
			}},
		},
	}
}

// isVerdict reports whether admission has allowed or denied a request.
func isVerdict(err error) bool {
	status, isResponse := errors.AsType[*StatusError](err)
	switch {
	case !isResponse:
		return err == nil
	case status.Code == http.StatusUnauthorized, status.Code == http.StatusRequestTimeout, status.Code == http.StatusTooManyRequests:
		return isWebhookDenial(status)
	default:
		return status.Code/100 == 4 || isWebhookDenial(status)
	}
}

// isWebhookDenial recognizes a denial by its text, because a webhook chooses the status
// (k8s.io/apiserver/pkg/admission/plugin/webhook/errors, ToStatusErr).
func isWebhookDenial(status *StatusError) bool {
	return strings.HasPrefix(status.Message, "admission webhook ") && strings.Contains(status.Message, " denied the request")
}
