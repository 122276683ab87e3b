package fleet

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// client is a short-lived connection to the API server. The next one reads a rotated credential. It does not use client-go's transports, which are
// cached for ever.
type client struct {
	Config
	base        string // https://host:port
	http        *http.Client
	since       time.Time
	read        map[string]*coordinationv1.Lease // slots, by name, as each group's were listed last
	clock       time.Time                        // the API server's, at its last answer
	connections *http.Transport                  // the transport below the credential's wrapper, which does not pass CloseIdleConnections on
}

// connect reads the kubeconfig. It opens no connection.
func connect(c Config, timeout time.Duration) (*client, error) {
	if c.Transport != nil {
		return &client{Config: c, base: "https://kubernetes", since: time.Now(), read: map[string]*coordinationv1.Lease{}, connections: &http.Transport{},
			http: &http.Client{Transport: c.Transport, Timeout: timeout}}, nil
	}
	load := readKubeconfig
	if c.Operator {
		load = readOperators
	}
	config, err := load(c.Kubeconfig)
	if err != nil {
		return nil, err
	}
	if config.ExecProvider != nil {
		timeout = whileLoggingIn
	}
	config.UserAgent = "perch/" + c.Version
	encryption, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, &permanentError{fmt.Errorf("kubernetes.kubeconfig %s: %w", c.Kubeconfig, err)}
	}
	transport := &http.Transport{Proxy: config.Proxy, DialContext: (&net.Dialer{Timeout: timeout}).DialContext, TLSClientConfig: encryption,
		TLSHandshakeTimeout: timeout, IdleConnTimeout: 2 * longestIdle, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true}
	if transport.Proxy == nil {
		environment, err := access.Proxy()
		if err != nil {
			return nil, &permanentError{err}
		}
		transport.Proxy = func(r *http.Request) (*url.URL, error) { return environment(r.URL) }
		transport.OnProxyConnectResponse = access.ProxyAnswered
	}
	authenticated, err := rest.HTTPWrappersForConfig(config, transport)
	if err != nil {
		return nil, &permanentError{fmt.Errorf("kubernetes.kubeconfig %s: %w", c.Kubeconfig, err)}
	}
	return &client{Config: c, base: strings.TrimRight(config.Host, "/"), since: time.Now(), read: map[string]*coordinationv1.Lease{}, connections: transport, http: &http.Client{Transport: authenticated, Timeout: timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}, nil
}

// whileLoggingIn is the timeout with an exec plugin, which may ask a person to log in.
const whileLoggingIn = 2 * time.Minute

func (c *client) close() { c.connections.CloseIdleConnections() }

// readKubeconfig reads the file by the rules for secrets. One that is not there yet will be: the kubelet makes it when it has
// joined the cluster.
func readKubeconfig(name string) (*rest.Config, error) {
	data, err := secretfile.Read(name)
	if err != nil {
		err = fmt.Errorf("kubernetes.kubeconfig: %w", err)
		if errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		return nil, &permanentError{err}
	}
	config, err := parseKubeconfig(data, name)
	if err != nil {
		return nil, &permanentError{fmt.Errorf("kubernetes.kubeconfig %s: %w", name, err)}
	}
	return config, nil
}

func parseKubeconfig(data []byte, name string) (*rest.Config, error) {
	file, err := clientcmd.Load(data)
	if err != nil {
		return nil, errors.New("is no kubeconfig") // what it says may repeat what is in the file
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(os.Getenv("CREDENTIALS_DIRECTORY"), name)
	}
	for _, cluster := range file.Clusters {
		cluster.LocationOfOrigin = name
	}
	for _, user := range file.AuthInfos {
		user.LocationOfOrigin = name
	}
	if err := clientcmd.ResolveLocalPaths(file); err != nil {
		return nil, err
	}
	if current := file.Contexts[file.CurrentContext]; current != nil {
		if user := file.AuthInfos[current.AuthInfo]; user != nil && (user.Exec != nil || user.AuthProvider != nil) {
			return nil, errors.New("it gets its credential from another program, which perch does not run; use a client certificate or a token file, such as `kubeadm kubeconfig user` makes")
		}
	}
	return restOf(file)
}

// restOf returns the configuration of the current context.
func restOf(file *api.Config) (*rest.Config, error) {
	if file.Contexts[file.CurrentContext] == nil {
		return nil, fmt.Errorf("its current-context is %q, and there is no such context", file.CurrentContext)
	}
	config, err := clientcmd.NewDefaultClientConfig(*file, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return nil, err
	}
	at, err := url.Parse(config.Host)
	switch {
	case err != nil || at.Scheme != "https" || at.Host == "":
		return nil, errors.New("its server must be a URL like https://192.0.2.10:6443")
	case config.Insecure:
		return nil, errors.New("it says insecure-skip-tls-verify: then anybody could be the API server; name its certificate-authority")
	}
	return config, nil
}
