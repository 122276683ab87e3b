package checks

import (
	"fmt"
	"net/url"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/gitsrc/access"
)

// checkUnsignedSources warns about the sources that nothing authenticates unless signatures are required. That includes a mirror
// that is not in use, because an attacker can also make the primary URL fail.
func checkUnsignedSources(source config.Source) (problems []Result) {
	check := func(field, address string) {
		if host, isPlain := findPlainHTTPHost(address); isPlain {
			problems = append(problems, warn(
				fmt.Sprintf("%s uses plain HTTP and signatures are not required, so whoever can answer at %s is root on this node", field, host),
				"use an https or ssh URL, or require signatures with `perch setup --allowed-signers FILE`"))
		}
	}
	check("source.url", source.URL)
	for i, mirror := range source.Mirrors {
		check(fmt.Sprintf("source.mirrors[%d].url", i), mirror.URL)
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
