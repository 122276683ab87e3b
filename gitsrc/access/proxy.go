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

// Proxy returns a function that names the proxy for a URL, by the environment as it is now. No error holds a password.
func Proxy() (func(*url.URL) (*url.URL, error), error) {
	c, err := proxies()
	if err != nil {
		return nil, err
	}
	return c.ProxyFunc(), nil
}

// proxies reads the proxies of the environment. net/http's own function reads it once per process, and ignores a proxy
// whose URL is invalid: then the node would silently bypass the proxy.
func proxies() (httpproxy.Config, error) {
	c := *httpproxy.FromEnvironment()
	for _, p := range []namedFile{{"HTTP_PROXY", c.HTTPProxy}, {"HTTPS_PROXY", c.HTTPSProxy}} {
		if p.name != "" && parseProxy(p.name) == nil {
			// The value may hold a password, so it is not repeated.
			return c, fmt.Errorf("the environment's %s is no proxy; write it like http://proxy.example.com:3128", p.field)
		}
	}
	return c, nil
}

// parseProxy understands what httpproxy does, and returns nil for what net/http cannot use.
func parseProxy(value string) *url.URL {
	u, err := url.Parse(value)
	if (err != nil || u.Scheme == "" || u.Host == "") && !strings.Contains(value, "://") {
		u, err = url.Parse("http://" + value)
	}
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https", "socks5", "socks5h"}, u.Scheme) {
		return nil
	}
	return u
}

// proxySecrets is how the proxies' passwords can look in a text.
func proxySecrets() []string {
	var all []string
	c := httpproxy.FromEnvironment()
	for _, value := range []string{c.HTTPProxy, c.HTTPSProxy} {
		u := parseProxy(value)
		if u == nil {
			continue
		}
		if password, _ := u.User.Password(); password != "" {
			all = append(all, forms(u.User.Username(), password)...)
			if written := passwordIn.FindStringSubmatch(value); written != nil {
				all = append(all, written[1])
			}
		}
	}
	return all
}

// passwordIn finds the password in a proxy's URL as it stands there, which may be escaped otherwise than anybody would.
var passwordIn = regexp.MustCompile(`^(?:.*?://)?[^/:]*:([^/]*)@`)

// ProxyAnswered says what a proxy said when it was asked to connect, instead of the status alone.
func ProxyAnswered(_ context.Context, proxy *url.URL, _ *http.Request, answer *http.Response) error {
	switch answer.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusProxyAuthRequired:
		return fmt.Errorf("the proxy %s answers 407: check the user and password in the environment's HTTPS_PROXY", proxy.Host)
	}
	return fmt.Errorf("the proxy %s answers %d when it is asked to connect: does it allow this host? NO_PROXY names hosts to be reached without it",
		proxy.Host, answer.StatusCode)
}
