package guard

import (
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestCheckHarm_AcceptsAFunctionThatIsNotLost(t *testing.T) {
	const signer, headers = "--controllers=*,bootstrapsigner", " --requestheader-group-headers=X-Remote-Group"
	const tokens = "--enable-bootstrap-token-auth"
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
		"the signer goes with the tokens": {
			Before: append(apiServerWithFlags(t, tokens), signing...), After: append(apiServerWithFlags(t, tokens+"=false"), manager("manager", "")),
		},
		"an external signer takes over": {
			Before: append(apiServerWithFlags(t, ""), manager("manager", "--service-account-private-key-file=/pki/sa.key")),
			After:  append(apiServerWithFlags(t, "--service-account-signing-endpoint=@signer"), manager("manager", "")),
		},
		"the tokens were off": {Before: apiServerWithFlags(t, "--enable-bootstrap-token-auth=false"), After: apiServerWithFlags(t, "")},
	} {
		t.Run(name, func(t *testing.T) { expectRules(t, CheckHarm(change)) })
	}
}

func TestCheckHarm_KeepsTheSignerOfAServerWithTokens(t *testing.T) {
	withManager := func(flags string) render.Manifests {
		manager := podWithFlags(t, "manager", controllerManager, "v1.37.2", flags)
		return append(apiServerWithFlags(t, "--enable-bootstrap-token-auth"), manager)
	}
	expectRules(t, CheckHarm(Change{Before: withManager("--controllers=*,bootstrapsigner"), After: withManager("")}), DroppedFlag)
}
