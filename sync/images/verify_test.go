package images

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestAnImageThatTheKubeletPullsAgainIsNotCountedAsPresent(t *testing.T) {
	const record = `{"kind": "ImagePulledRecord", "apiVersion": "kubelet.config.k8s.io/v1beta1", "imageRef": "sha256:1", "credentialMapping": `
	const everybody, somebody = record + `{"r.test:5000/e": {"nodePodsAccessible": true}}}`, record + `{"r.test:5000/e": {"kubernetesSecrets": [{"uid": "u"}]}}}`
	policy := func(p string, allowed ...string) []VerificationConfig {
		return []VerificationConfig{{Policy: p, Allowlist: allowed}}
	}
	for name, tt := range map[string]struct {
		image        string
		record       string // "-": the kubelet keeps none
		pulling      string
		verification []VerificationConfig
		pulls        bool
	}{
		"a kubelet that keeps no records":          {"r.test:5000/e:1", "-", "", nil, false},
		"one that it has not pulled":               {"r.test:5000/e:1", "", "", nil, false},
		"one that it pulled by this name":          {"r.test:5000/e:1", everybody, "", nil, false},
		"by another repository's name":             {"mirror.test/e:1", everybody, "", nil, true},
		"with a Pod's own secret":                  {"r.test:5000/e:1", somebody, "", nil, true},
		"under a name that is not known":           {"r.test:5000/e:1", record + `{}}`, "", nil, true},
		"a record that cannot be read":             {"r.test:5000/e:1", "{", "", nil, true},
		"a pull that it has begun":                 {"r.test:5000/e:1", "", "r.test:5000/e:1", nil, true},
		"NeverVerify":                              {"mirror.test/e:1", everybody, "", policy("NeverVerify"), false},
		"AlwaysVerify, not pulled by the kubelet":  {"r.test:5000/e:1", "", "", policy("AlwaysVerify"), true},
		"AlwaysVerify, pulled by the kubelet":      {"r.test:5000/e:1", everybody, "", policy("AlwaysVerify"), false},
		"an image that is on the list":             {"mirror.test/e:1", everybody, "", policy("NeverVerifyAllowlistedImages", "mirror.test/e"), false},
		"one of a registry that is on the list":    {"mirror.test/a/e:1", everybody, "", policy("NeverVerifyAllowlistedImages", "mirror.test/*"), false},
		"one that is not, and nobody has pulled":   {"mirror.test/e:1", "", "", policy("NeverVerifyAllowlistedImages", "mirror.test/f"), true},
		"a list of names is no list of beginnings": {"mirror.test/e2:1", "", "", policy("NeverVerifyAllowlistedImages", "mirror.test/e"), true},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			if tt.record != "-" {
				for _, kind := range []string{"pulled", "pulling"} {
					if err := os.MkdirAll(filepath.Join(root, "image_manager", kind), 0o700); err != nil {
						t.Fatal(err)
					}
				}
				if tt.record != "" {
					write(t, recordPath(filepath.Join(root, "image_manager"), "pulled", "sha256:1"), tt.record)
				}
				if tt.pulling != "" {
					write(t, recordPath(filepath.Join(root, "image_manager"), "pulling", tt.pulling), "{}")
				}
			}
			r := &runtime{present: map[string]bool{tt.image: true}}
			p := newTestPuller(t, r, root)
			for _, v := range tt.verification {
				p.verification = v
			}
			ensure := func(policy string) error {
				return p.EnsureImages(t.Context(), render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "`+tt.image+`", "imagePullPolicy": "`+policy+`"}`))}, nil)
			}
			if err := ensure("IfNotPresent"); err != nil {
				t.Fatal(err)
			}
			if pulled := slices.Contains(r.names(), tt.image); pulled != tt.pulls {
				t.Errorf("pulled: %v", pulled)
			}
			if err := ensure("Never"); (err != nil) != tt.pulls {
				t.Errorf("never pulled: %v", err)
			}
		})
	}
}
