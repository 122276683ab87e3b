package guard

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// wantRefusalOfCommitOnly checks the subjects of a change's objections, and that the same Pods pass if no commit introduces them.
func wantRefusalOfCommitOnly(t *testing.T, change Change, want string) {
	t.Helper()
	var subjects []string
	for _, o := range Check(change) {
		subjects = append(subjects, o.Of)
	}
	if got := strings.Join(subjects, "; "); got != want {
		t.Errorf("Check() = %q, want %q", got, want)
	}
	for name, exempt := range map[string]Change{
		"a remedy":             {Before: change.Before, After: change.After, IsRemedy: true},
		"a drift repair":       {Before: change.Before, After: change.After, IsDriftRepair: true},
		"a confirmed setting":  {Before: change.Before, After: change.After, Confirmed: change.After},
		"an installed setting": {Before: change.After, After: change.After},
	} {
		if objections := Check(exempt); len(objections) > 0 {
			t.Errorf("%s is refused: %v", name, objections)
		}
	}
}

func TestCheck_LoopbackEtcd(t *testing.T) {
	const loopback, other, own = "https://127.0.0.1:2379", "https://127.0.0.1:2397", "https://192.0.2.11:2379"
	type urls struct{ servers, listeners string }
	newSet := func(u urls) render.Manifests {
		member := podWithFlags(t, "etcd", "etcd", "3.6.11", "--listen-client-urls="+cmp.Or(u.listeners, loopback+","+own))
		return append(apiServerWithFlags(t, "--etcd-servers="+cmp.Or(u.servers, loopback)), member)
	}
	for name, test := range map[string]struct {
		before, after urls
		isRefused     bool
	}{
		"both ends move":               {after: urls{"https://localhost:2397", other}},
		"a wildcard takes over":        {after: urls{listeners: "https://0.0.0.0:2379"}},
		"one URL is still served":      {after: urls{servers: other + "," + loopback}},
		"another host may serve":       {after: urls{servers: other + ",https://192.0.2.12:2379"}},
		"a socket may serve":           {after: urls{servers: "unix:///run/etcd"}},
		"no URL is known":              {after: urls{servers: ","}},
		"a variable may add a URL":     {after: urls{servers: other + " $(MORE)"}},
		"the listeners are unknown":    {after: urls{listeners: "$(URLS)"}},
		"a proxy moves":                {before: urls{servers: "https://127.0.0.1:23790"}, after: urls{servers: other}},
		"only a proxy remains":         {before: urls{servers: loopback + "," + other}, after: urls{servers: other}},
		"a mistake is reverted":        {before: urls{listeners: own}},
		"the port is wrong":            {after: urls{servers: other}, isRefused: true},
		"the scheme is wrong":          {after: urls{servers: "http://127.0.0.1:2379"}, isRefused: true},
		"etcd drops loopback":          {after: urls{loopback, own}, isRefused: true},
		"a list becomes a wrong port":  {before: urls{servers: own + ",https://192.0.2.12:2379"}, after: urls{servers: other}, isRefused: true},
		"the port serves only metrics": {after: urls{other, own + " --listen-metrics-urls=" + other}, isRefused: true},
	} {
		t.Run(name, func(t *testing.T) {
			want := ""
			if test.isRefused {
				want = "--etcd-servers=" + test.after.servers + " without a local member"
			}
			wantRefusalOfCommitOnly(t, Change{Before: newSet(test.before), After: newSet(test.after)}, want)
		})
	}
	t.Run("a removed member needs no second override", func(t *testing.T) {
		if objections := Check(Change{Before: newSet(urls{}), After: newSet(urls{})[:1]}); len(objections) != 1 {
			t.Errorf("Check() = %v, want one objection", objections)
		}
	})
}

func TestCheck_UnusableFiles(t *testing.T) {
	const policy = "--audit-policy-file=/config/present"
	for name, test := range map[string]struct {
		program, flag, others      string
		hasReadOnlyRoot, isRefused bool
	}{
		"a log in a ConfigMap":             {flag: "--audit-log-path=/config/audit.log", others: policy, isRefused: true},
		"the same without a policy":        {flag: "--audit-log-path=/config/audit.log", isRefused: true},
		"a log on a writable inner mount":  {flag: "--audit-log-path=/config/logs/missing/audit.log", hasReadOnlyRoot: true},
		"a log in the container":           {flag: "--audit-log-path=/missing/audit.log"},
		"a log on a read-only root":        {flag: "--audit-log-path=/var/log/audit.log", hasReadOnlyRoot: true, isRefused: true},
		"a log that may be on a tmpfs":     {flag: "--audit-log-path=/tmp/audit.log", hasReadOnlyRoot: true},
		"a log on standard output":         {flag: "--audit-log-path=-", hasReadOnlyRoot: true},
		"a log on a device":                {flag: "--audit-log-path=/dev/stdout", hasReadOnlyRoot: true},
		"a log with a variable":            {flag: "--audit-log-path=/config/$(DIR)/audit.log"},
		"a log that a variable may change": {flag: "--audit-log-path=/config/audit.log", others: "$(MORE)"},
		"a missing webhook file":           {flag: "--audit-webhook-config-file=/config/absent", others: policy, isRefused: true},
		"a directory as the webhook file":  {flag: "--audit-webhook-config-file=/config", others: policy, isRefused: true},
		"an unused webhook file":           {flag: "--audit-webhook-config-file=/config/absent"},
		"a present webhook file":           {flag: "--audit-webhook-config-file=/config/present", others: policy},
		"a webhook file on the host":       {flag: "--audit-webhook-config-file=/config/logs/absent", others: policy},
		"a missing tracing file":           {flag: "--tracing-config-file=/config/absent", isRefused: true},
		"a missing CA of etcd":             {flag: "--etcd-cafile=/config/absent", isRefused: true},
		"a missing kubeconfig":             {program: scheduler, flag: "--authentication-kubeconfig=/config/absent", isRefused: true},
		"an unused kubeconfig":             {program: scheduler, flag: "--authentication-kubeconfig=/config/absent", others: "--secure-port=0"},
		"a missing signing key":            {program: controllerManager, flag: "--cluster-signing-key-file=/config/absent", isRefused: true},
		"an unused signing key":            {program: controllerManager, flag: "--cluster-signing-key-file=/config/absent", others: "--controllers=-csrsigning,*"},
	} {
		t.Run(name, func(t *testing.T) {
			program := cmp.Or(test.program, apiServer)
			next := podWithFlags(t, "pod", program, "v1.37.2", test.flag+" "+test.others)
			next.Volumes = []configmap.Directory{{Files: []configmap.File{{Path: "present"}}}}
			next.Pod = next.Pod.DeepCopy()
			spec := &next.Pod.Spec
			source := corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: next.Volumes[0].Path()}}
			spec.Volumes = append(spec.Volumes, corev1.Volume{Name: "config", VolumeSource: source})
			spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "pki", MountPath: "/config/logs"}, {Name: "config", MountPath: "/config", ReadOnly: true}}
			spec.Containers[0].SecurityContext = &corev1.SecurityContext{ReadOnlyRootFilesystem: &test.hasReadOnlyRoot}
			want := ""
			if test.isRefused {
				want = "kube-system/pod with " + test.flag
			}
			wantRefusalOfCommitOnly(t, Change{Before: render.Manifests{podWithFlags(t, "pod", program, "v1.37.2", "")}, After: render.Manifests{next}}, want)
		})
	}
}

func TestCheck_ReadOnlyEtcdData(t *testing.T) {
	for name, test := range map[string]struct {
		flags string
		// readOnly and writable are mount paths.
		readOnly, writable []string
		want               string
	}{
		"all mounts":               {flags: "--data-dir=/data", readOnly: []string{"/data", "/pki"}, want: "/data/member/snap"},
		"an inner mount":           {flags: "--data-dir=/data", readOnly: []string{"/data/member/wal"}, writable: []string{"/data"}, want: "/data/member/wal"},
		"a separate WAL":           {flags: "--data-dir=/data --wal-dir=/wal", readOnly: []string{"/wal"}, writable: []string{"/data"}, want: "/wal"},
		"a relative directory":     {flags: "--data-dir=data", readOnly: []string{"/work"}, want: "/work/data/member/snap"},
		"only the certificates":    {flags: "--data-dir=/data", readOnly: []string{"/pki"}, writable: []string{"/data"}},
		"only an outer mount":      {flags: "--data-dir=/var/etcd", readOnly: []string{"/var"}, writable: []string{"/var/etcd"}},
		"a variable":               {flags: "--data-dir=/var/$(DIR)", readOnly: []string{"/var"}, writable: []string{"/var/etcd"}},
		"an unknown configuration": {flags: "--data-dir=/data --config-file=/data/etcd.yaml", readOnly: []string{"/data"}},
	} {
		t.Run(name, func(t *testing.T) {
			newSet := func(isReadOnly bool) render.Manifests {
				m := podWithFlags(t, "etcd", etcd, "3.6.11", test.flags)
				m.Pod = m.Pod.DeepCopy()
				container := &m.Pod.Spec.Containers[0]
				container.WorkingDir = "/work"
				container.VolumeMounts = nil
				for _, dir := range slices.Concat(test.readOnly, test.writable) {
					mount := corev1.VolumeMount{Name: "pki", MountPath: dir, ReadOnly: isReadOnly && slices.Contains(test.readOnly, dir)}
					container.VolumeMounts = append(container.VolumeMounts, mount)
				}
				return render.Manifests{m}
			}
			want := ""
			if test.want != "" {
				want = "kube-system/etcd with a read-only " + test.want
			}
			wantRefusalOfCommitOnly(t, Change{Before: newSet(false), After: newSet(true)}, want)
		})
	}
}
