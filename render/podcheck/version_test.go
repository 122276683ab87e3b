package podcheck

import (
	"strings"
	"sync"
	"testing"
)

func TestAnOlderKubeletHasItsOwnRules(t *testing.T) {
	rules := func(policy, action string) string {
		return container(`restartPolicy: ` + policy + `, restartPolicyRules: [{action: ` + action + `, exitCodes: {operator: In, values: [42]}}]`)
	}
	for name, tt := range map[string]struct {
		pod      string
		features map[string]bool
		refuses  map[string]string // by version, what it says of which field
	}{
		"a container's own restartPolicy": {container("restartPolicy: OnFailure"), nil, map[string]string{"v1.34.3": "spec.containers[0].restartPolicy", "v1.35.4": "", "v1.37.2": ""}},
		"with the feature turned on":      {container("restartPolicy: OnFailure"), map[string]bool{"ContainerRestartRules": true, "WasRemovedSince": true}, map[string]string{"v1.34.3": "spec.containers[0].restartPolicy", "v1.35.4": ""}},
		"with the feature turned off":     {container("restartPolicy: OnFailure"), map[string]bool{"ContainerRestartRules": false, "RestartAllContainersOnContainerExits": false}, map[string]string{"v1.35.4": "spec.containers[0].restartPolicy"}},
		"a rule that restarts one":        {rules("Never", "Restart"), nil, map[string]string{"v1.34.3": "spec.containers[0].restartPolicy", "v1.35.4": ""}},
		"a rule that restarts all":        {rules("Never", "RestartAllContainers"), nil, map[string]string{"v1.35.4": "spec.containers[0].restartPolicyRules[0].action", "v1.37.2": ""}},
		"the mode of an emptyDir":         {volume("emptyDir: {mode: 448}"), nil, map[string]string{"v1.36.1": "spec.volumes[0].emptyDir.mode"}},
		"TLS of a gRPC probe":             {container("readinessProbe: {grpc: {port: 1, mode: TLS}}"), nil, map[string]string{"v1.36.1": "spec.containers[0].readinessProbe.grpc.mode"}},
		"nothing new":                     {spec("hostNetwork: true\npriorityClassName: system-node-critical\nvolumes: [{name: v, hostPath: {path: /etc}}]"), nil, map[string]string{"v1.33.1": "", "v1.34.3+k3s1": "", "v1.38.0": ""}},
		"a sidecar":                       {spec("initContainers: [{name: s, image: i, restartPolicy: Always}]"), nil, map[string]string{"v1.33.1": "", "v1.34.3": ""}},
		"a version that is none":          {container("restartPolicy: OnFailure"), nil, map[string]string{"": "", "devel": ""}},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := Check([]byte(tt.pod), "cp-1"); err != nil {
				t.Fatalf("the newest: %v", err)
			}
			for version, want := range tt.refuses {
				got := Kubelet{version, tt.features}.Validate([]byte(tt.pod))
				if (len(got) > 0) != (want != "") || want != "" && !strings.Contains(got.Error(), want) {
					t.Errorf("%s: %v", version, got)
				}
			}
			if _, err := Check([]byte(tt.pod), "cp-1"); err != nil {
				t.Errorf("the newest afterwards: %v", err)
			}
		})
	}
}

func TestKubeletsOfDifferentVersionsAreAskedAtOnce(t *testing.T) {
	pod := []byte(container("restartPolicy: OnFailure"))
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			if got := (Kubelet{Version: "v1.34.3"}).Validate(pod); len(got) == 0 {
				t.Error("1.34 takes it")
			}
		})
		all.Go(func() {
			if got := (Kubelet{Version: "v1.35.3"}).Validate(pod); len(got) != 0 {
				t.Errorf("1.35: %v", got)
			}
		})
		all.Go(func() {
			if _, err := Check(pod, "cp-1"); err != nil {
				t.Errorf("the newest: %v", err)
			}
		})
	}
	all.Wait()
}
