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

// apiClient is a short-lived client of the API server. Each new client rereads the credential, which may have been
// rotated. It does not use client-go's transports because they are cached forever.
type apiClient struct {
	Config
	// baseURL has the form https://host:port.
	baseURL   string
	http      *http.Client
	createdAt time.Time
	// leaseCache holds the slot Leases by name, as of the last list request for each group.
	leaseCache map[string]*coordinationv1.Lease
	// serverTime is the API server's time at its last response.
	serverTime time.Time
	// transport is the transport beneath the authentication wrapper, which does not forward CloseIdleConnections.
	transport *http.Transport
}

// newAPIClient loads the kubeconfig and returns a client. It does not open a connection.
func newAPIClient(c Config, timeout time.Duration) (*apiClient, error) {
	if c.Transport != nil {
		return &apiClient{Config: c, baseURL: "https://kubernetes", createdAt: time.Now(), leaseCache: map[string]*coordinationv1.Lease{}, transport: &http.Transport{},
			http: &http.Client{Transport: c.Transport, Timeout: timeout}}, nil
	}
	load := readKubeconfig
	if c.IsOperator {
		load = readOperatorKubeconfig
	}
	config, err := load(c.Kubeconfig)
	if err != nil {
		return nil, err
	}
	if config.ExecProvider != nil {
		timeout = execPluginTimeout
	}
	config.UserAgent = "perch/" + c.Version
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, &permanentError{fmt.Errorf("kubernetes.kubeconfig %s: %w", c.Kubeconfig, err)}
	}
	transport := &http.Transport{Proxy: config.Proxy, DialContext: (&net.Dialer{Timeout: timeout}).DialContext, TLSClientConfig: tlsConfig,
		TLSHandshakeTimeout: timeout, IdleConnTimeout: 2 * idleTimeout, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true}
	if transport.Proxy == nil {
		proxyForURL, err := access.ProxyFromEnvironment()
		if err != nil {
			return nil, &permanentError{err}
		}
		transport.Proxy = func(r *http.Request) (*url.URL, error) { return proxyForURL(r.URL) }
		transport.OnProxyConnectResponse = access.CheckProxyResponse
	}
	authenticated, err := rest.HTTPWrappersForConfig(config, transport)
	if err != nil {
		return nil, &permanentError{fmt.Errorf("kubernetes.kubeconfig %s: %w", c.Kubeconfig, err)}
	}
	return &apiClient{Config: c, baseURL: strings.TrimRight(config.Host, "/"), createdAt: time.Now(), leaseCache: map[string]*coordinationv1.Lease{}, transport: transport, http: &http.Client{Transport: authenticated, Timeout: timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}, nil
}

// execPluginTimeout is the request timeout when an exec plugin is used, which may prompt the user to log in.
const execPluginTimeout = 2 * time.Minute

func (c *apiClient) close() { c.transport.CloseIdleConnections() }

// readKubeconfig reads an agent's kubeconfig, applying the rules for secret files. A missing file is a temporary error,
// because the kubelet creates it after joining the cluster.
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
		// The parser's error is dropped because it may quote the file's contents.
		return nil, errors.New("not a valid kubeconfig")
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
		user := file.AuthInfos[current.AuthInfo]
		usesPlugin := user != nil && (user.Exec != nil || user.AuthProvider != nil)
		if usesPlugin {
			return nil, errors.New("exec and auth-provider plugins are not supported; use a client certificate or a token file, for example from `kubeadm kubeconfig user`")
		}
	}
	return restConfig(file)
}

// restConfig returns the client configuration for the current context.
func restConfig(file *api.Config) (*rest.Config, error) {
	if file.Contexts[file.CurrentContext] == nil {
		return nil, fmt.Errorf("current-context %q does not exist", file.CurrentContext)
	}
	config, err := clientcmd.NewDefaultClientConfig(*file, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return nil, err
	}
	server, err := url.Parse(config.Host)
	switch {
	case err != nil || server.Scheme != "https" || server.Host == "":
		return nil, errors.New("server must be a URL such as https://192.0.2.10:6443")
	case config.Insecure:
		return nil, errors.New("insecure-skip-tls-verify is not allowed because the API server could be impersonated; set certificate-authority instead")
	}
	return config, nil
}
