package fleetview

import (
	"reflect"
	"testing"

	"github.com/perch-gitops/perch/sync/guard"
)

func TestGroupKubelets(t *testing.T) {
	mixed := map[string]string{"w-10": "v1.34.3", "w-2": "v1.34.3", "cp-1": "v1.37.2", "w-3": "v1.35.1+vendor", "new": ""}
	for name, test := range map[string]struct {
		kubelets     map[string]string
		controlPlane guard.Kubernetes
		want         []Kubelets
	}{
		"all have the version of the control plane": {map[string]string{"cp-1": "v1.37.2", "new": ""}, guard.Kubernetes{Version: "1.37.2"}, nil},
		"the oldest stop the next minor version": {mixed, guard.Kubernetes{Version: "1.37.2"},
			[]Kubelets{{"1.34.3", []string{"w-2", "w-10"}, true}, {"1.35.1", []string{"w-3"}, false}, {"1.37.2", []string{"cp-1"}, false}}},
		"the emulated version counts": {map[string]string{"a": "v1.33.4", "b": "v1.34.3"}, guard.Kubernetes{Version: "1.37.2", EmulatedVersion: "1.36"},
			[]Kubelets{{"1.33.4", []string{"a"}, true}, {"1.34.3", []string{"b"}, false}}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := groupKubelets(test.kubelets, &test.controlPlane); !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
		})
	}
}
