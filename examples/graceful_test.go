package examples

import (
	"os"
	"testing"
)

// The tests of perch init render these files, so the examples only have to be copies.
func TestExamples_MatchWhatInitWrites(t *testing.T) {
	const generated = "../cmd/perch/internal/repo/scaffold/testdata/golden/1.37/"
	for example, file := range map[string]string{
		"fast-restarts/kustomization.yaml": "components/fast-restarts/kustomization.yaml",
		"graceful/kustomization.yaml":      "components/graceful/kustomization.yaml",
		"release-lease/kustomization.yaml": "components/release-lease/kustomization.yaml",
		"fleet/renovate.json":              "renovate.json",
	} {
		got, err := os.ReadFile(example)
		if err != nil {
			t.Fatal(err)
		}
		if want, err := os.ReadFile(generated + file); err != nil || string(got) != string(want) {
			t.Errorf("%s differs from %s (%v)", example, generated+file, err)
		}
	}
}
