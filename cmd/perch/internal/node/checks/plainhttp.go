package checks

import (
	"fmt"
	"net/url"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/access"
)

// checkUnsignedSources fails for each URL of the source that nothing authenticates. It only warns if the operator has
// accepted the risk.
func checkUnsignedSources(c config.AgentConfiguration) (problems []Result) {
	for _, source := range c.ListUnauthenticatedURLs() {
		problem := source.DescribeRisk() + "; " + source.DescribeUse()
		if c.Source.InsecureHTTP {
			problems = append(problems, warn(problem, "use an https or ssh URL, or require signatures with `perch setup --allowed-signers FILE`"))
		} else {
			problems = append(problems, fail(problem, gitsrc.PlainHTTPAdvice))
		}
	}
	return problems
}

// checkBackupEndpoints warns about the S3 destinations without TLS.
func checkBackupEndpoints(c config.AgentConfiguration) (problems []Result) {
	for i, destination := range c.Backup.Destinations {
		if destination.S3 == nil {
			continue
		}
		if host, isPlain := findPlainHTTPHost(destination.S3.URL); isPlain {
			problems = append(problems, warn(
				fmt.Sprintf("backup.destinations[%d].s3.url uses plain HTTP, so whoever can answer at %s can discard or replace the backups", i, host),
				"use an https URL, with caFile if the store has a private CA"))
		}
	}
	return problems
}

// findPlainHTTPHost returns the host of an http URL, unless it is on loopback.
func findPlainHTTPHost(address string) (host string, isPlain bool) {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Scheme != "http" || access.IsLoopback(parsed.Host) {
		return "", false
	}
	return parsed.Host, true
}
