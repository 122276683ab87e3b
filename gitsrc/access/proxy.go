package access

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/net/http/httpproxy"
)

// ProxyFromEnvironment returns a function that selects the proxy for a URL based on the current environment. Errors
// never contain a password.
func ProxyFromEnvironment() (func(*url.URL) (*url.URL, error), error) {
	c := httpproxy.FromEnvironment()
	if err := validateProxies(*c); err != nil {
		return nil, err
	}
	return c.ProxyFunc(), nil
}

// fallbackProxies belongs to the process, like the environment that it complements.
var fallbackProxies atomic.Pointer[func() httpproxy.Config]

// SetFallbackProxies sets the source of the settings that Proxies returns if the environment names no proxy. They are kept
// out of the environment, where they would also reroute the requests to the cluster, and those of child processes.
func SetFallbackProxies(read func() httpproxy.Config) { fallbackProxies.Store(&read) }

// Proxies returns the proxy settings for Git and S3. The environment's NO_PROXY also applies to the fallback, so that a
// user can bypass a proxy that is down.
func Proxies() httpproxy.Config {
	c := *httpproxy.FromEnvironment()
	read := fallbackProxies.Load()
	if read == nil || c.HTTPProxy != "" || c.HTTPSProxy != "" {
		return c
	}
	fallback := (*read)()
	fallback.NoProxy += "," + c.NoProxy
	return fallback
}

// validateProxies rejects an invalid proxy URL. http.ProxyFromEnvironment is not used because it reads the settings only
// once per process and ignores such a URL, which would make the node silently bypass the proxy.
func validateProxies(c httpproxy.Config) error {
	for _, p := range []fileField{{"HTTP_PROXY", c.HTTPProxy}, {"HTTPS_PROXY", c.HTTPSProxy}} {
		if p.name != "" && parseProxy(p.name) == nil {
			// The value may contain a password, so it is not included in the error.
			return fmt.Errorf("environment variable %s is not a valid proxy URL; "+
				"use a URL such as http://proxy.example.com:3128", p.field)
		}
	}
	return nil
}

// parseProxy parses a proxy address in the same way as httpproxy. It returns nil if net/http cannot use the address.
func parseProxy(value string) *url.URL {
	u, err := url.Parse(value)
	isAbsoluteURL := err == nil && u.Scheme != "" && u.Host != ""
	if !isAbsoluteURL && !strings.Contains(value, "://") {
		u, err = url.Parse("http://" + value)
	}
	if err != nil || u.Hostname() == "" {
		return nil
	}
	if !slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme) {
		return nil
	}
	return u
}

// proxySecrets returns every encoding in which the proxy passwords might appear in text.
func proxySecrets() []string {
	var all []string
	c := Proxies()
	for _, value := range []string{c.HTTPProxy, c.HTTPSProxy} {
		u := parseProxy(value)
		if u == nil {
			continue
		}
		if password, _ := u.User.Password(); password != "" {
			all = append(all, secretEncodings(u.User.Username(), password)...)
			if match := proxyPasswordPattern.FindStringSubmatch(value); match != nil {
				all = append(all, match[1])
			}
		}
	}
	return all
}

// proxyPasswordPattern captures the password exactly as it is written in a proxy URL, where it may be escaped in a
// nonstandard way.
var proxyPasswordPattern = regexp.MustCompile(`^(?:.*?://)?[^/:]*:([^/]*)@`)

// CheckProxyResponse converts a failed CONNECT response into a descriptive error. It is meant to be used as
// http.Transport.OnProxyConnectResponse.
func CheckProxyResponse(_ context.Context, proxy *url.URL, _ *http.Request, resp *http.Response) error {
	switch resp.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusProxyAuthRequired:
		return fmt.Errorf("proxy %s returned status 407: check the username and password in HTTPS_PROXY", proxy.Host)
	}
	return fmt.Errorf("proxy %s returned status %d for CONNECT: check that it allows this host, or add the host to NO_PROXY",
		proxy.Host, resp.StatusCode)
}
