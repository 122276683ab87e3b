package podcheck

import (
	"slices"
	"strings"
	"testing"
)

func TestKubelet_NewerThanTheLibraries(t *testing.T) {
	const mode = "spec.volumes[0].emptyDir.mode"
	withMode := volume("emptyDir: {mode: 448}")
	for _, tt := range []struct {
		name          string
		version       string
		features      map[string]bool
		pod           string
		wantRefused   string
		wantUncertain string
	}{
		{name: "the kubelet of the libraries ignores the field", version: "v1.37.3", pod: withMode, wantRefused: mode},
		{name: "a newer one may not", version: "v1.38.0", pod: withMode, wantUncertain: mode},
		{name: "so may its release candidate", version: "v1.38.0-rc.0", pod: withMode, wantUncertain: mode},
		{name: "its configuration enables the gate", version: "v1.38.0", features: map[string]bool{"EmptyDirVolumeMode": true}, pod: withMode},
		{
			name: "its configuration disables the gate", version: "v1.38.0", features: map[string]bool{"EmptyDirVolumeMode": false},
			pod: withMode, wantRefused: mode,
		},
		{
			name: "its configuration disables other gates", version: "v1.38.0", features: map[string]bool{"ContainerStopSignals": false, "Unknown": false},
			pod: withMode, wantUncertain: mode,
		},
		{
			name: "the protocol of a probe", version: "v1.38.0", pod: container("readinessProbe: {grpc: {port: 1, mode: TLS}}"),
			wantUncertain: "spec.containers[0].readinessProbe.grpc.mode",
		},
		{
			name: "a stop signal", version: "v1.38.0", pod: container("lifecycle: {stopSignal: SIGINT}") + "  os: {name: linux}\n",
			wantUncertain: "spec.containers[0].lifecycle",
		},
		{
			name: "a field that a disabled gate makes invalid", version: "v1.38.0", pod: container("restartPolicy: OnFailure"),
			features:    map[string]bool{"ContainerRestartRules": false, "RestartAllContainersOnContainerExits": false},
			wantRefused: "spec.containers[0].restartPolicy",
		},
		{name: "an ordinary Pod", version: "v1.40.1", pod: volume("emptyDir: {}")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := Check([]byte(tt.pod), "cp-1"); err != nil {
				t.Fatal(err)
			}
			kubelet := Kubelet{Version: tt.version, Features: tt.features}
			var refused []string
			for _, problem := range kubelet.Validate([]byte(tt.pod)) {
				refused = append(refused, problem.Field)
			}
			if got := strings.Join(slices.Compact(refused), " "); got != tt.wantRefused {
				t.Errorf("got the refused fields %q, want %q", got, tt.wantRefused)
			}
			if got := strings.Join(kubelet.FindUncertainFields([]byte(tt.pod)), " "); got != tt.wantUncertain {
				t.Errorf("got the uncertain fields %q, want %q", got, tt.wantUncertain)
			}
		})
	}
}

func TestCheck_RefusesWhatNoKubeletVersionExcuses(t *testing.T) {
	for _, pod := range []string{volume("emptyDir: {mode: 99999}"), spec("podNetwork: {}")} {
		_, err := Check([]byte(pod), "cp-1")
		if problems := (Kubelet{Version: "v1.38.0"}).Validate([]byte(pod)); err == nil && len(problems) == 0 {
			t.Errorf("this Pod is accepted:\n%s", pod)
		}
	}
}
