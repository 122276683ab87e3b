package assembly

import (
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// warnAboutPlainHTTP returns a warning for each unauthenticated URL, unless the operator has accepted the risk.
func warnAboutPlainHTTP(source config.Source, repository gitsrc.Config) (warnings []state.Warning) {
	if source.InsecureHTTP {
		return nil
	}
	for _, url := range repository.ListUnauthenticatedURLs() {
		advice := lifecycle.Advice{Problem: url.DescribeRisk(), Detail: url.DescribeUse(), Fix: gitsrc.PlainHTTPAdvice}
		warnings = append(warnings, state.NewWarning(state.WarningTransport, advice))
	}
	return warnings
}
