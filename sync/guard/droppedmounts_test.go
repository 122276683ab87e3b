package guard

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
)

// withoutMount removes a mount from the first container of a set.
func withoutMount(set render.Manifests, path string) render.Manifests {
	c := &set[0].Pod.Spec.Containers[0]
	c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == path })
	return set
}

func TestCheckHarm_RefusesTheLossOfAMountOnlyForAFileThatIsRead(t *testing.T) {
	for flags, isRead := range map[string]bool{
		"--client-ca-file=/pki/a":                                      true,
		"--kubeconfig=/pki/a":                                          true,
		"--kubeconfig=/pki/a --config=/keys/a":                         false,
		"--client-ca-file=/pki/a --client-ca-file=/keys/a":             false,
		"--authorization-kubeconfig=/pki/a":                            true,
		"--authorization-kubeconfig=/pki/a --secure-port=0":            false,
		"--cluster-signing-key-file=/pki/a":                            true,
		"--cluster-signing-key-file=/pki/a --controllers=-csrsigning":  false,
		"--audit-webhook-config-file=/pki/a --audit-policy-file=/keys": true,
		"--audit-webhook-config-file=/pki/a":                           false,
		"--cert-dir=/pki":                                              false,
		"--log-file=/pki/a":                                            false,
		"--debug-socket-path=/pki/a":                                   false,
		"--client-ca-file=/image/a":                                    false,
	} {
		t.Run(flags, func(t *testing.T) {
			pods := func() render.Manifests {
				return render.Manifests{podWithFlags(t, "manager", controllerManager, "v1.37.2", flags)}
			}
			if objections := CheckHarm(Change{Before: pods(), After: withoutMount(pods(), "/pki")}); (len(objections) > 0) != isRead {
				t.Errorf("objections = %v, want one: %t", objections, isRead)
			}
		})
	}
}

func TestCheckHarm_JudgesEachFileOfAFlagOnItsOwn(t *testing.T) {
	const flags = "--tls-sni-cert-key=/pki/a.crt,/pki/a.key:example.com"
	for name, tt := range map[string]struct {
		mounts    []string
		isRefused bool
	}{
		"both files get their own mount": {[]string{"/pki/a.crt", "/pki/a.key"}, false},
		"the first file is left out":     {[]string{"/pki/a.key"}, true},
		"the second file is left out":    {[]string{"/pki/a.crt"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			after := withoutMount(apiServerWithFlags(t, flags), "/pki")
			container := &after[0].Pod.Spec.Containers[0]
			for _, path := range tt.mounts {
				container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "pki", MountPath: path})
			}
			if objections := CheckHarm(Change{Before: apiServerWithFlags(t, flags), After: after}); (len(objections) > 0) != tt.isRefused {
				t.Errorf("objections = %v, want one: %t", objections, tt.isRefused)
			}
		})
	}
}

func TestCheckHarm_ComparesTheMountsOfAPodWithItsOwnPredecessor(t *testing.T) {
	mounted := func(name string) render.Manifests {
		return render.Manifests{podWithFlags(t, name, scheduler, "v1.37.2", "--leader-elect=false --client-ca-file=/pki/a")}
	}
	unmounted := func(name string) render.Manifests { return withoutMount(mounted(name), "/pki") }
	withoutFlag := render.Manifests{podWithFlags(t, "a", scheduler, "v1.37.2", "--leader-elect=false")}
	for name, tt := range map[string]struct {
		before, after render.Manifests
		isRefused     bool
	}{
		"a second Pod has always had the file in its image": {slices.Concat(mounted("a"), unmounted("b")), slices.Concat(mounted("a"), unmounted("b")), false},
		"such a Pod is added":                               {mounted("a"), slices.Concat(mounted("a"), unmounted("b")), false},
		"a new flag names a file of the image":              {withoutFlag, unmounted("a"), false},
		"the second Pod loses its mount":                    {slices.Concat(withoutFlag, mounted("b")), slices.Concat(withoutFlag, unmounted("b")), true},
		"a renamed Pod loses its mount":                     {mounted("a"), unmounted("b"), true},
	} {
		t.Run(name, func(t *testing.T) {
			if objections := CheckHarm(Change{Before: tt.before, After: tt.after}); (len(objections) > 0) != tt.isRefused {
				t.Errorf("objections = %v, want one: %t", objections, tt.isRefused)
			}
		})
	}
}
