package rehearsal

import (
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

const commonSigner = "--cluster-signing-cert-file=@ca.crt --cluster-signing-key-file=@ca.key"

// formatSigners returns the flags that give each of the signers its own key pair.
func formatSigners(names ...string) (flags string) {
	for _, name := range names {
		flags += " " + strings.ReplaceAll(commonSigner, "signing-", "signing-"+name+"-")
	}
	return flags
}

// wantCheck checks the result of one check. An empty verdict stands for a check that is not listed.
func wantCheck(t *testing.T, result Result, name string, verdict temppod.Verdict, message string) {
	t.Helper()
	var got CheckResult
	if i := slices.IndexFunc(result.Checks, func(c CheckResult) bool { return c.Name == name }); i >= 0 {
		got = result.Checks[i]
	}
	if got.Verdict != verdict || !strings.Contains(got.Message, message) || (result.FailedCheck() == name) != (verdict == temppod.Failed) {
		t.Errorf("result = %+v, want the verdict %q for %s, with %q", result, verdict, name, message)
	}
}

func TestRehearser_KeepsSigners(t *testing.T) {
	const manager, all = controlplane.ControllerManager, "key pair for kubelet-client, kubelet-serving, kube-apiserver-client; "
	pki := newPKI(t)
	for name, tt := range map[string]struct {
		before, after, override string
		verdict                 temppod.Verdict
		message                 string
	}{
		"the flags stay":            {commonSigner, commonSigner + " --v=2", "", temppod.Passed, ""},
		"each signer gets its own":  {commonSigner, formatSigners(signers...), "", temppod.Passed, ""},
		"the flags are dropped":     {commonSigner, "", "", temppod.Failed, all},
		"only the key is dropped":   {commonSigner, "--cluster-signing-cert-file=@ca.crt", "", temppod.Failed, all},
		"only the key stays":        {commonSigner, "--cluster-signing-key-file=@ca.key", "", temppod.Failed, all},
		"one signer is forgotten":   {commonSigner, formatSigners(signers[1:]...), "", temppod.Failed, "key pair for kubelet-client; "},
		"one was external before":   {formatSigners(signers[1:]...), formatSigners(signers[1:]...) + " --v=2", "", temppod.Passed, ""},
		"the move has its override": {commonSigner, "", CheckSigners, temppod.Skipped, "overrides"},
		"it is turned off by name":  {commonSigner, "--controllers=*,-csrsigning", "", temppod.Skipped, "--controllers"},
		"the flags are unknown":     {commonSigner, "$(FLAGS)", "", temppod.Skipped, "not in its flags"},
		"all were external before":  {"", "--v=2", "", "", ""},
		"unused flags are dropped":  {commonSigner + " --controllers=*,-csrsigning", "", "", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := newScriptedCluster(t)
			next := render.Manifests{newComponent(t, manager, tt.after, pki)}
			installed := render.Manifests{newComponent(t, manager, tt.before, pki)}
			result := runChecks(t, r, Change{Installed: installed, Incoming: next, Resulting: next, OverriddenChecks: []string{tt.override}})
			wantCheck(t, result, CheckSigners, tt.verdict, tt.message)
		})
	}
	t.Run("a second controller manager takes over", func(t *testing.T) {
		r, _ := newScriptedCluster(t)
		current := newComponent(t, manager, commonSigner, pki)
		second := parse(t, string(current.Data), "{name: "+manager, "{name: signer")
		next := render.Manifests{newComponent(t, manager, "", pki), second}
		result := runChecks(t, r, Change{Installed: render.Manifests{current}, Incoming: next, Resulting: next})
		wantCheck(t, result, CheckSigners, temppod.Passed, "")
	})
}

func TestRehearser_ReplacesOnlyTheSigningFlagsThatAreSet(t *testing.T) {
	for flags, want := range map[string]string{
		"":                             "",
		"--cluster-signing-cert-file=": "",
		commonSigner + " --cluster-signing-kubelet-client-key-file=@ca.key": "cert-file=signing.crt key-file=signing.key " +
			"kubelet-client-key-file=signing.key",
	} {
		t.Run(flags, func(t *testing.T) {
			r, c := newScriptedCluster(t)
			m := newComponent(t, controlplane.ControllerManager, "--kubeconfig=@client.conf "+flags, c.files)
			manager, _ := temppod.FindComponent(render.Manifests{m}, controlplane.ControllerManager)
			pod, err := r.NewClient(manager, temppod.Environment{}, c.server.URL)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, word := range pod.Object.Spec.Containers[0].Command {
				if flag, isSigning := strings.CutPrefix(word, "--cluster-signing-"); isSigning {
					got = append(got, strings.Replace(flag, temppod.FilesDir+"/", "", 1))
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("signing flags = %q, want %q", got, want)
			}
		})
	}
}
