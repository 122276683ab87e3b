package assembly

import (
	"time"

	"github.com/perch-gitops/perch/internal/faults"
)

const reloadFix = "remove the cause, and run `systemctl reload perch`"

// These are the faults of the daemon itself, and of the servers that it starts.
var (
	configFault          = faults.Fault{Summary: "the agent runs with its previous configuration, and would not start with the new one", Fix: reloadFix}
	kubeletSettingsFault = faults.Fault{Summary: "the agent cannot use the kubelet's new settings", Fix: reloadFix}
	socketFault          = faults.Fault{Summary: "commands cannot reach the agent on its socket", Fix: reloadFix}
	metricsFault         = faults.Fault{Summary: "no metrics are served on metrics.listen", Fix: reloadFix}
	oldTextfileFault     = faults.Fault{Summary: "node_exporter may still read the previous metrics.textfile", Fix: "remove it, and run `systemctl reload perch`"}
	// The webhook's address may not exist yet at boot.
	webhookFault = faults.Fault{Summary: "the webhook is not served, so a push waits for the next poll", Fix: reloadFix, Delay: 2 * time.Minute}
)
