package assembly

import (
	"os"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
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
