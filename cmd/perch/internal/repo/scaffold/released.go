package scaffold

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// This file recognizes what release 0.4.0 has generated, so that perch init may update it.

// generateReleasedGracefulComponent returns the component as perch 0.4.0 wrote it.
func generateReleasedGracefulComponent(nodes [][]*corev1.Pod) string {
	header := strings.Replace(gracefulHeader, "each Pod that it patches", "each API server", 1)
	return formatGracefulComponent(nodes, header, "")
}
