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

// generateReleasedGracefulComponents returns the component as perch 0.4.0 wrote it, and as the releases up to 0.9.0 did.
func generateReleasedGracefulComponents(nodes [][]*corev1.Pod) []string {
	oldestHeader := strings.Replace(gracefulHeader, "each Pod that it patches", "each API server", 1)
	list := formatEtcdServers(nodes)
	return []string{
		formatGracefulComponent(nodes, oldestHeader, "", list),
		formatGracefulComponent(nodes, gracefulHeader, formatStartupProbePatches(nodes), list),
	}
}
