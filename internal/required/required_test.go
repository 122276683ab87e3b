package required_test

import (
	"io"
	"testing"

	"github.com/perch-gitops/perch/internal/required"
)

type dependencies struct {
	Count  *int
	Output io.Writer
	Notify func()
	Name   string
}

func TestFields_NamesTheMissingDependency(t *testing.T) {
	tests := map[string]struct {
		dependencies dependencies
		want         any
	}{
		"complete":  {dependencies{Count: new(1), Output: io.Discard, Notify: func() {}}, nil},
		"pointer":   {dependencies{Output: io.Discard, Notify: func() {}}, "required_test.dependencies.Count is required"},
		"interface": {dependencies{Count: new(1), Notify: func() {}}, "required_test.dependencies.Output is required"},
		"function":  {dependencies{Count: new(1), Output: io.Discard}, "required_test.dependencies.Notify is required"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if got := recover(); got != test.want {
					t.Errorf("panic = %v, want %v", got, test.want)
				}
			}()
			required.Fields(test.dependencies)
		})
	}
}
