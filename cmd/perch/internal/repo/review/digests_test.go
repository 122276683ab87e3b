package review

import (
	"strings"
	"testing"
)

func TestEngine_WarnsAboutStaleDigests(t *testing.T) {
	const warning = "but its digest stays"
	digests := strings.NewReplacer("@a", "@sha256:"+strings.Repeat("a", 64), "@b", "@sha256:"+strings.Repeat("b", 64))
	for _, c := range []struct{ before, after, want string }{
		{"web:v1.37.2@a", "web:v1.37.3@a", "from v1.37.2 to v1.37.3, " + warning},
		{"web:v1.37.3@a", "web:v1.37.2@a", warning},
		{"web:v1.37.1@a", "web:v1.37.10@a", warning},
		{"web:17@a", "mirror.example:5000/web:18@a", warning},
		{"web:3.2-alpine@a", "web:3.3-alpine@a", warning},
		{"web:3.6.4-0@a", "web:3.6.4-1@a", warning},
		{"web:v1.38.0-rc.0@a", "web:v1.38.0@a", warning},
		{"web:v1.37.2@a", "web:v1.37.3@b", ""},
		{"web:v1.37.2@a", "web:v1.37.3", ""},
		{"web:v1.37.2", "web:v1.37.3", ""},
		{"web:v1.37.2", "web:v1.37.3@a", ""},
		{"web@a", "web:v1.37.3@a", ""},
		{"web:latest@a", "web:v1.37.3@a", ""},
		{"web:1a2b3c@a", "web:v2.0.0@a", ""},
		{"web:v1.37.3@a", "mirror.example:5000/web:1.37.3@a", ""},
		{"web:3.2-alpine@a", "web:3.2.1-alpine3.22@a", ""},
		{"web:3.6.4@a", "web:3.6.4-0@a", ""},
	} {
		t.Run(c.before+" to "+c.after, func(t *testing.T) {
			for _, containers := range []string{
				"containers: [{name: web, image: 'IMAGE'}]",
				"containers: [{name: other, image: other}], initContainers: [{name: web, image: 'IMAGE'}]",
			} {
				pod := func(image string) string {
					spec := strings.Replace(containers, "IMAGE", digests.Replace(image), 1)
					return "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: kube-system}\nspec: {" + spec + "}\n"
				}
				report := reviewFiles(t, Options{OnlyNewAdvice: true}, newTree(oneNode, pod(c.before)), newTree(oneNode, pod(c.after)))
				expectFinding(t, report.Warnings, c.want)
				if !report.IsValid() {
					t.Errorf("the revision is invalid: %v %v", report.Errors, report.Refusals)
				}
			}
		})
	}
}
