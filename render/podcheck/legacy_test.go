package podcheck

import (
	"fmt"
	"strings"
	"testing"
)

func TestKubelet_ValidatesWithRulesOfItsVersion(t *testing.T) {
	const imageVolume = "volumes: [{name: v, image: {reference: i}}]"
	for name, test := range map[string]struct {
		pod      string
		features map[string]bool
		// since is the first minor version that accepts the Pod. Earlier versions report field.
		since int
		field string
	}{
		"control plane Pod":          {pod: spec("hostNetwork: true\nsecurityContext: {seccompProfile: {type: RuntimeDefault}}\nvolumes: [{name: v, hostPath: {path: /etc}}]"), since: 31},
		"sidecar":                    {pod: spec("initContainers: [{name: s, image: i, restartPolicy: Always}]"), since: 31},
		"absolute search domain":     {pod: spec("dnsConfig: {searches: [example.com.]}"), since: 31},
		"sleep":                      {pod: container("lifecycle: {preStop: {sleep: {seconds: 1}}}"), since: 31},
		"root search domain":         {pod: spec("dnsConfig: {searches: [.]}"), since: 35, field: "spec.dnsConfig.searches[0]"},
		"underscore in a domain":     {pod: spec("dnsConfig: {searches: [_a.example.com]}"), since: 35, field: "spec.dnsConfig.searches[0]"},
		"relaxed variable name":      {pod: container("env: [{name: 2FA_MODE, value: x}]"), since: 35, field: "spec.containers[0].env[0].name"},
		"zero sleep":                 {pod: container("lifecycle: {preStop: {sleep: {seconds: 0}}}"), since: 35, field: "spec.containers[0].lifecycle.preStop.sleep"},
		"zero sleep in a sidecar":    {pod: spec("initContainers: [{name: s, image: i, restartPolicy: Always, lifecycle: {postStart: {sleep: {seconds: 0}}}}]"), since: 35, field: "spec.initContainers[0].lifecycle.postStart.sleep"},
		"resize policy of a sidecar": {pod: spec("initContainers: [{name: s, image: i, restartPolicy: Always, resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]}]"), since: 35, field: "spec.initContainers[0].resizePolicy"},
		"host IPs":                   {pod: container("env: [{name: A, valueFrom: {fieldRef: {fieldPath: status.hostIPs}}}]"), since: 32, field: "spec.containers[0].env[0].valueFrom.fieldRef"},
		"Pod resources":              {pod: spec("resources: {limits: {cpu: 1}}"), since: 34, field: "spec.resources"},
		"Pod resources with gate":    {pod: spec("resources: {limits: {cpu: 1}}"), features: map[string]bool{"PodLevelResources": true}, since: 32, field: "spec.resources"},
		"supplemental groups policy": {pod: spec("securityContext: {supplementalGroupsPolicy: Strict}"), since: 33, field: "spec.securityContext.supplementalGroupsPolicy"},
		"resize policy with gate":    {pod: container("resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]"), features: map[string]bool{"InPlacePodVerticalScaling": true}, since: 31},
		"image volume":               {pod: spec(imageVolume), since: 35, field: "spec.volumes[0]"},
		"image volume with gate":     {pod: spec(imageVolume), features: map[string]bool{"ImageVolume": true}, since: 32, field: "spec.volumes[0].image"},
		"part of an image volume": {pod: container("volumeMounts: [{name: v, mountPath: /v, subPath: a}]") + "  " + imageVolume + "\n",
			features: map[string]bool{"ImageVolume": true}, since: 33, field: "spec.containers[0].volumeMounts[0]"},
		"sidecar without gate": {pod: spec("initContainers: [{name: s, image: i, restartPolicy: Always}]"),
			features: map[string]bool{"SidecarContainers": false}, since: 33, field: "spec.initContainers[0].restartPolicy"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Check([]byte(test.pod), "cp-1"); err != nil {
				t.Fatalf("the latest kubelet rejects the Pod: %v", err)
			}
			for minor := 31; minor <= 37; minor++ {
				problems := Kubelet{Version: fmt.Sprintf("v1.%d.0", minor), Features: test.features}.Validate([]byte(test.pod))
				if minor >= test.since && len(problems) > 0 {
					t.Errorf("1.%d rejects the Pod: %v", minor, problems)
				}
				if minor < test.since && (len(problems) == 0 || !strings.Contains(problems.Error(), test.field)) {
					t.Errorf("1.%d: got %v, want a problem with %s", minor, problems, test.field)
				}
			}
		})
	}
}
