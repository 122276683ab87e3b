package guard

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// withInitContainer returns a Pod whose second init container, "setup", has additional JSON fields.
func withInitContainer(t *testing.T, image, fields string) render.Manifests {
	t.Helper()
	return withSpec(t, image, `"initContainers": [{"name": "first", "image": "i:1"}, {"name": "setup", "image": "i:1", `+fields+`}], `)
}

func TestCheck_RefusesACommandThatStartsWithAFlag(t *testing.T) {
	const of = "kube-system/web without a program in container setup"
	for name, test := range map[string]struct {
		fields    string
		isRefused bool
	}{
		"a flag above the program": {`"command": ["--v=2", "setup"]`, true},
		"only flags":               {`"command": ["-v"], "args": ["setup"]`, true},
		"a variable with a flag":   {`"command": ["$(A)", "setup"], "env": [{"name": "A", "value": "--v=2"}]`, true},

		"a flag after the program":    {`"command": ["setup", "--v=2"]`, false},
		"flags in args":               {`"args": ["--v=2"]`, false},
		"an empty command":            {`"command": [], "args": ["--v=2"]`, false},
		"a program with a dash":       {`"command": ["./-setup"]`, false},
		"a variable with the program": {`"command": ["$(A)", "--v=2"], "env": [{"name": "A", "value": "setup"}]`, false},
		"a variable of the image":     {`"command": ["$(A)"]`, false},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			if test.isRefused {
				want = []string{of}
			}
			change := Change{Before: withSpec(t, "i:1", ""), After: withInitContainer(t, "i:1", test.fields)}
			objects(t, change, nodeselect.KubeletNotReady, want...)
		})
	}

	const fields = `"command": ["--token=secret"]`
	broken := withInitContainer(t, "i:1", fields)
	t.Run("the reason names the file, the field and the flag, but not its value", func(t *testing.T) {
		const want = "spec.initContainers[1].command in web.yaml starts with the flag --token, so"
		if err := NewError(Check(Change{After: broken})); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	})
	t.Run("a fault that is not new stops no change", func(t *testing.T) {
		objects(t, Change{Before: broken, After: withInitContainer(t, "i:2", fields)}, nodeselect.KubeletNotReady)
		objects(t, Change{After: broken, IsDriftRepair: true}, nodeselect.KubeletNotReady)
	})
}
