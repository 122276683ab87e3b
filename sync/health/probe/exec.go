package probe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

func runExec(ctx context.Context, target Target, spec *corev1.ExecAction, timeout time.Duration) error {
	variables := map[string]string{}
	for _, variable := range target.Container.Env {
		variables[variable.Name] = variable.Value
	}
	var command []string
	for _, arg := range spec.Command {
		command = append(command, controlplane.Expand(arg, variables, math.MaxInt))
	}
	exitCode, output, err := target.Exec(ctx, command, timeout)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("command %q timed out after %s", strings.Join(command, " "), timeout)
	case err != nil:
		return &notRunError{err}
	case exitCode != 0:
		output = strings.TrimSpace(output[:min(len(output), maxQuotedBytes)])
		return &FailureError{Reason: fmt.Sprintf("command %q exited with code %d", strings.Join(command, " "), exitCode), Output: output}
	default:
		return nil
	}
}
