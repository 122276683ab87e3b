package assembly

import (
	"cmp"
	"os"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/temppod"
)

// localHost implements agent.Host for this process.
type localHost struct {
	config    config.AgentConfiguration
	isService bool
}

func (n *Node) newHost() agent.Host {
	if n.options.Dependencies.Host != nil { // The Pods' files are not on this machine.
		return agent.NoHost
	}
	// systemd sets this variable for the unit's RuntimeDirectory= (systemd.exec(5)).
	return localHost{config: n.config, isService: os.Getenv("RUNTIME_DIRECTORY") != ""}
}

// newGuardHost returns the machine that the guards ask. Outside the service, it hides the same paths, so that a plan has the
// verdicts of the agent.
func (n *Node) newGuardHost() guard.Host {
	if n.options.Dependencies.Host != nil {
		return rollout.UnknownHost{}
	}
	return rollout.LocalHost{
		// The service also has its own view of these directories. The host asks about each parent of a path.
		IsHidden: func(path string) bool {
			return temppod.IsHiddenFromService(path) || slices.Contains([]string{"/proc", "/sys", "/run/credentials"}, path)
		},
		KubeletRoot: n.followKubeletRoot(),
		NodeIP:      n.config.Kubelet.NodeIP,
		Heartbeat:   n.heartbeat,
	}
}

// followKubeletRoot returns the value of LocalHost.KubeletRoot. The agent outlives the kubelet's process, and with it that root.
func (n *Node) followKubeletRoot() func() string {
	firstRoot := rollout.FindKubeletRoot(n.config.RunningKubelet.PID)
	if firstRoot == "" {
		return nil
	}
	return func() string {
		current, _ := kubelet.FindByHealthz(n.config.Kubelet.Healthz) // Without a process, every path is unknown.
		return cmp.Or(rollout.FindKubeletRoot(current.PID), firstRoot)
	}
}

func (h localHost) FindAccessProblems() (advice []lifecycle.Advice) {
	if !h.isService { // The remedies are settings of the unit.
		return nil
	}
	for _, problem := range config.CheckDirectories(h.config, config.CheckWritable) {
		advice = append(advice, lifecycle.Advice{Problem: "the agent cannot write to its " + problem.Field, Detail: problem.Message, Fix: problem.Fix})
	}
	return advice
}

func (h localHost) IsHidden(path string) bool {
	return h.isService && temppod.IsHiddenFromService(path)
}
