package scaffold

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// This file recognizes what earlier releases have generated, so that perch init may update it.

// releasedPhrases turns the components of releases up to 0.6.0 into today's.
var releasedPhrases = strings.NewReplacer(
	"see graceful-upgrades.md", "see upgrade.md",
	"initialDelaySeconds, value: 0}", "initialDelaySeconds, value: 1}",
	"Once this component is enabled, update the list yourself when a member joins or leaves.", "perch node add and perch node remove keep the list current.",
)

// generateReleasedGracefulComponent returns the component as perch 0.4.0 wrote it.
func generateReleasedGracefulComponent(nodes [][]*corev1.Pod) string {
	header := strings.Replace(gracefulHeader, "each Pod that it patches", "each API server", 1)
	return formatGracefulComponent(nodes, header, "")
}
