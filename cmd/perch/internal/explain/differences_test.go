package explain

import (
	"slices"
	"testing"
)

func TestEveryDifferenceHasAName(t *testing.T) {
	for _, test := range []struct{ a, b, want string }{
		{"env: [{name: A}, {name: B}]", "env: [{name: B}, {name: A}]", "env (order)"},
		{"labels: {'': b}", "labels: {a: b}", "labels."},
		{"env: [{name: A, value: b}]", "env: [{name: A, value: c}]", "env[A].value"},
		{"mounts: [{name: a, path: /b}, {name: a, path: /c}]", "mounts: [{name: a, path: /d}, {name: a, path: /c}]", "mounts"},
	} {
		if got := findChangedFields([]byte(test.a), []byte(test.b)); len(got) == 0 || !slices.Contains(got, test.want) {
			t.Errorf("%s and %s differ in %q, want %s", test.a, test.b, got, test.want)
		}
	}
}
