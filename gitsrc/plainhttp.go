package gitsrc

import (
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/gitsrc/remote"
)

// PlainHTTPAdvice names the ways to make a node follow a repository at an UnauthenticatedURL.
const PlainHTTPAdvice = "use an https or ssh URL, require signatures with `perch setup --allowed-signers FILE`, " +
	"or, if you trust the network, set source.insecureHTTP with `perch setup --insecure-http`"

// UnauthenticatedURL is a URL whose commits neither the transport nor a signature authenticates: it uses plain HTTP, is not
// on loopback, and signatures are not required.
type UnauthenticatedURL struct {
	// Field is the URL's place in the agent configuration.
	Field string
	// URL contains no secrets.
	URL string
	// IsAllowed is true if Config.AllowedPlainHTTP lists the URL.
	IsAllowed bool

	// index is the position in Config.allRemotes.
	index int
}

// DescribeRisk explains the problem without the URL, so that it can be published.
func (u UnauthenticatedURL) DescribeRisk() string {
	return u.Field + " uses plain HTTP and signatures are not required, so whoever can answer at that address is root on a node that follows it"
}

// DescribeUse says whether the node follows the URL.
func (u UnauthenticatedURL) DescribeUse() string {
	if u.IsAllowed {
		return "this node follows " + u.URL
	}
	return "this node does not use " + u.URL
}

// ListUnauthenticatedURLs returns those of the primary URL and the mirrors that nothing authenticates. A mirror counts even while it
// is not in use, because an attacker can also make the primary URL fail.
func (c Config) ListUnauthenticatedURLs() (urls []UnauthenticatedURL) {
	if c.Verify != nil {
		return nil
	}
	for i, m := range c.allRemotes() {
		address, _ := remote.Parse(m.URL) // Validate reports an invalid URL, which has no scheme here.
		if address.Scheme != "http" || access.IsLoopback(address.Host) {
			continue
		}
		field := "source.url"
		if i > 0 {
			field = fmt.Sprintf("source.mirrors[%d].url", i-1)
		}
		url := "http://" + address.Host + address.Path
		urls = append(urls, UnauthenticatedURL{Field: field, URL: url, IsAllowed: slices.Contains(c.AllowedPlainHTTP, url), index: i})
	}
	return urls
}

// findForbiddenURL returns the unauthenticated URL at an index of allRemotes, unless that is allowed.
func (c Config) findForbiddenURL(index int) (UnauthenticatedURL, bool) {
	for _, url := range c.ListUnauthenticatedURLs() {
		if url.index == index && !url.IsAllowed {
			return url, true
		}
	}
	return UnauthenticatedURL{}, false
}

// checkPrimaryAllowed returns a *Refusal if the primary URL must not be used. The mirrors do not replace it, because only
// the primary URL can show that a commit is the newest.
func (c Config) checkPrimaryAllowed() error {
	if url, isForbidden := c.findForbiddenURL(0); isForbidden {
		return &Refusal{Reason: ReasonPlainHTTP, Text: url.DescribeRisk() + "; " + PlainHTTPAdvice}
	}
	return nil
}
