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

func TestCheckHarm_AcceptsAFunctionThatIsNotLost(t *testing.T) {
	const signer, headers = "--controllers=*,bootstrapsigner", " --requestheader-group-headers=X-Remote-Group"
	manager := func(name, flags string) render.Manifest {
		return podWithFlags(t, name, controllerManager, "v1.37.2", flags)
	}
	schedulerWith := func(flags string) render.Manifests {
		return render.Manifests{podWithFlags(t, "scheduler", scheduler, "v1.37.2", flags)}
	}
	signing := render.Manifests{manager("manager", signer)}
	for name, change := range map[string]Change{
		"the controller gets its other name":               {Before: signing, After: render.Manifests{manager("manager", "--controllers=*,bootstrap-signer-controller")}},
		"another Pod takes it over":                        {Before: signing, After: render.Manifests{manager("manager", ""), manager("second", signer)}},
		"the list is in a variable":                        {Before: signing, After: render.Manifests{manager("manager", "--controllers=$(LIST)")}},
		"the component is removed":                         {Before: signing},
		"the whole front proxy goes":                       {Before: apiServerWithFlags(t, frontProxy+headers), After: apiServerWithFlags(t, "")},
		"the headers had no effect":                        {Before: apiServerWithFlags(t, headers), After: apiServerWithFlags(t, frontProxy)},
		"a scheduler's configuration names its kubeconfig": {Before: schedulerWith("--kubeconfig=/pki/a.conf"), After: schedulerWith("--config=/pki/a.yaml")},
		"a file was never mounted":                         {Before: schedulerWith("--config=/a.yaml"), After: withoutMount(schedulerWith("--config=/a.yaml"), "/pki")},
		"a new flag names a file of the image":             {Before: schedulerWith(""), After: withoutMount(schedulerWith("--config=/pki/a.yaml"), "/pki")},
		"a directory loses its mount":                      {Before: schedulerWith("--cert-dir=/pki"), After: withoutMount(schedulerWith("--cert-dir=/pki"), "/pki")},
		"a log loses its mount":                            {Before: schedulerWith("--log-file=/pki/a"), After: withoutMount(schedulerWith("--log-file=/pki/a"), "/pki")},
		"the tokens were off":                              {Before: apiServerWithFlags(t, "--enable-bootstrap-token-auth=false"), After: apiServerWithFlags(t, "")},
	} {
		t.Run(name, func(t *testing.T) { expectRules(t, CheckHarm(change)) })
	}
}
