package temppod

import (
	"encoding/json"
	"fmt"
)

// unreachableURL has port 0, on which no program can listen.
const unreachableURL = `"http://127.0.0.1:0"`

// disconnectExtenders returns a scheduler's extenders with their other settings, so that the scheduler still validates
// those and loads their certificates. It cannot reach them, because they may bind real Pods. It does not try either,
// because each manages a resource that no Pod of a rehearsal requests (k8s.io/kubernetes/pkg/scheduler/extender.go,
// IsInterested).
func disconnectExtenders(list json.RawMessage) (json.RawMessage, error) {
	var extenders []map[string]json.RawMessage
	if json.Unmarshal(list, &extenders) != nil {
		return list, nil //nolint:nilerr // The scheduler cannot decode it either, and exits.
	}
	for i, extender := range extenders {
		if extender == nil {
			continue
		}
		extender["urlPrefix"] = json.RawMessage(unreachableURL)
		var resources []json.RawMessage
		if raw := extender["managedResources"]; raw == nil || (json.Unmarshal(raw, &resources) == nil && len(resources) == 0) {
			// Two extenders must not manage the same resource.
			extender["managedResources"] = fmt.Appendf(nil, `[{"name": "%s.invalid/unused-%d"}]`, Namespace, i)
		}
	}
	return json.Marshal(extenders)
}
