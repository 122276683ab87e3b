package temppod

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestFindExceededLimit_RecognizesAStarvedRuntime(t *testing.T) {
	const starved = "runc create failed: unable to start container process: waiting for init preliminary setup: read init-p: connection reset by peer"
	const noCgroup = "error setting cgroup config for procHooks process: " +
		"openat2 /sys/fs/cgroup/kubepods.slice/cri-containerd-e755.scope/cgroup.controllers: no such file or directory"
	const removedCgroup = "runc create failed: " +
		"seek /sys/fs/cgroup/kubepods.slice/cri-containerd-01a4.scope/cgroup.freeze: no such device: unknown"
	const noCgroupForDevices = "error setting cgroup config for procHooks process: " +
		"failed to call BPF_PROG_ATTACH (BPF_CGROUP_DEVICE, BPF_F_ALLOW_MULTI): can't attach program: no such file or directory"
	for name, tt := range map[string]struct {
		limit   int64
		message string
		want    string
	}{
		"a tiny limit":              {8 << 20, starved, "8Mi"},
		"a limit that is enough":    {256 << 20, starved, ""},
		"a tiny limit, no cgroup":   {8 << 20, noCgroup, "8Mi"},
		"enough memory, no cgroup":  {256 << 20, noCgroup, ""},
		"a cgroup removed in use":   {8 << 20, removedCgroup, "8Mi"},
		"no cgroup for the devices": {8 << 20, noCgroupForDevices, "8Mi"},
		"another error of starting": {8 << 20, `runc create failed: exec: "etcd": executable file not found in $PATH`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &Pod{loweredLimits: []int64{tt.limit}, Object: &corev1.Pod{Spec: corev1.PodSpec{
				ActiveDeadlineSeconds: new(int64(60)),
				Containers:            []corev1.Container{{Name: "etcd", Resources: LimitMemory(tt.limit)}},
			}}}
			if got := pod.findExceededLimit(Step{Container: "etcd"}, kubelet.Exit{Code: 128, Reason: "StartError", Message: tt.message}); got != tt.want {
				t.Errorf("got the limit %q, want %q", got, tt.want)
			}
		})
	}
}

// The error of a starved runtime can have another cause, such as a node without a cgroup controller.
func TestJudgeExit_QuotesTheErrorThatItTakesForLowMemory(t *testing.T) {
	const (
		verdict     = "haproxy was killed under its new memory limit of 24Mi"
		noCPUWeight = "openat2 /sys/fs/cgroup/kubepods.slice/cri-containerd-e755.scope/cpu.weight: no such file or directory"
	)
	for exit, want := range map[kubelet.Exit]string{
		{Code: 128, Reason: "StartError", Message: noCPUWeight}: verdict + ", to judge by the runtime's error: " + noCPUWeight,
		{Code: killedExitCode, Reason: "OOMKilled"}:             verdict,
	} {
		pod := &Pod{loweredLimits: []int64{24 << 20}, Object: &corev1.Pod{Spec: corev1.PodSpec{
			ActiveDeadlineSeconds: new(int64(60)),
			Containers:            []corev1.Container{{Name: "check", Resources: LimitMemory(24 << 20)}},
		}}}
		pod.Source.Pod = pod.Object
		got := pod.JudgeExit(Step{Container: "check", Program: "haproxy"}, exit)
		if got.Verdict != Failed || got.Message != want {
			t.Errorf("got %v with %q, want a failure with %q", got.Verdict, got.Message, want)
		}
	}
}

func TestCopyMemoryLimit_LeavesRoomForTheSandbox(t *testing.T) {
	for limit, wantOverhead := range map[int64]int64{8 << 20: runtimeMemoryBytes, 256 << 20: 0} {
		pod := &Pod{Object: &corev1.Pod{}}
		var container corev1.Container
		pod.copyMemoryLimit(Environment{}, corev1.Container{Resources: LimitMemory(limit)}, &container)
		if got, overhead := container.Resources.Limits.Memory().Value(), pod.Object.Spec.Overhead.Memory().Value(); got != limit || overhead != wantOverhead {
			t.Errorf("got the limit %d and the overhead %d, want %d and %d", got, overhead, limit, wantOverhead)
		}
	}
}
