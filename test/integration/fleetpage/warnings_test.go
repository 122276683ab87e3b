//go:build e2e

package fleetpage

import (
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/test/framework/page"
)

func TestPage_ShowsEveryKindOfWarning(t *testing.T) {
	s := startSite(t)
	perch := agenttest.Perch()
	b := open(t, page.Serve(t, perch, s.kubeconfig))
	publish := func(warnings []state.Warning) {
		for _, name := range []string{"cp-1", "cp-2"} {
			s.agents[name].now.LastSync = &state.LastSync{Warnings: warnings}
			s.settle(t, name, true)
		}
	}
	var warnings []state.Warning
	for _, kind := range state.WarningKinds {
		warnings = append(warnings, state.Warning{Kind: kind, Message: string(kind) + " " + hostile})
	}
	publish(warnings)

	const list = `details[data-key="warning"]`
	b.sees(t, "the number of warnings", says(list, fmt.Sprintf("%d warnings", len(warnings))))
	b.clicks(t, list+" summary")
	for _, warning := range warnings {
		b.sees(t, "the warning of the kind "+string(warning.Kind), says(list, "cp-1, cp-2: "+warning.Message))
	}
	b.shoot(t, "warnings")
	if read[bool](t, b, "window.broken !== undefined") {
		t.Error("a warning has run as a script")
	}

	publish(warnings[:1])
	b.sees(t, "that the list stays open", says(list, "1 warning\n")+" && "+says(list, warnings[0].Message))
	publish(nil)
	b.sees(t, "no warnings", fmt.Sprintf("document.querySelector(%q) === null", list))
	if messages := b.said(); len(messages) > 0 {
		t.Errorf("the console has the messages %q", messages)
	}
}
