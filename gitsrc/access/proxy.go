package access

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpproxy"
)

// ProxyFromEnvironment returns a function that selects the proxy for a URL based on the current environment. Errors
// never contain a password.
func ProxyFromEnvironment() (func(*url.URL) (*url.URL, error), error) {
	c, err := loadProxyConfig()
	if err != nil {
		return nil, err
	}
	return c.ProxyFunc(), nil
}

// loadProxyConfig reads the proxy settings from the environment. http.ProxyFromEnvironment is not used because it reads
// them only once per process and ignores an invalid URL, which would make the node silently bypass the proxy.
func loadProxyConfig() (httpproxy.Config, error) {
	c := *httpproxy.FromEnvironment()
	for _, p := range []fileField{{"HTTP_PROXY", c.HTTPProxy}, {"HTTPS_PROXY", c.HTTPSProxy}} {
		if p.name != "" && parseProxy(p.name) == nil {
			// The value may contain a password, so it is not included in the error.
			return c, fmt.Errorf("environment variable %s is not a valid proxy URL; "+
				"use a URL such as http://proxy.example.com:3128", p.field)
		}
	}
	return c, nil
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
	c := httpproxy.FromEnvironment()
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
