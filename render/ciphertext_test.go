package render

import (
	"strings"
	"testing"
)

func TestConfigMap_Ciphertext(t *testing.T) {
	const (
		volume   = "  volumes: [{name: c, configMap: {name: c}}]\n"
		refusal  = `(file "o/a.env") is encrypted with sops, but perch decrypts only Secrets`
		allowed  = ", options: {annotations: {perch/allow-ciphertext: 'true'}}"
		variable = "    env: [{name: A, valueFrom: {configMapKeyRef: {name: c, key: PASSWORD}}}]\n"
	)
	for name, test := range map[string]struct{ generator, spec, want string }{
		"a mounted file is refused":     {"files: [a.env]", volume, refusal},
		"envFrom is refused":            {"envs: [a.env]", "    envFrom: [{configMapRef: {name: c}}]\n", refusal},
		"one variable is refused":       {"envs: [a.env]", variable, refusal},
		"an unused key is accepted":     {"files: [a.env], literals: [PASSWORD=a]", variable, ""},
		"the annotation allows the key": {"files: [a.env]" + allowed, volume, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := overlays(t, treeOf("-- o/kustomization.yaml --\nnamespace: kube-system\nresources: [p.yaml]\nconfigMapGenerator: [{name: c, "+test.generator+"}]\n"+
				"-- o/p.yaml --\n"+pod("p", test.spec)+"-- o/a.env --\n"+sopsFixture(t, "encrypted/settings.env")), "o")
			if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v\nwant %s", err, test.want)
			}
		})
	}
}
