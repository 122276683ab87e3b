package apiclient

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// loadRESTConfig reads the kubeconfig according to the rules for its owner.
func (c Access) loadRESTConfig() (*rest.Config, error) {
	switch {
	case c.IsOperator:
		config, _, err := readOperatorKubeconfig(c.Kubeconfig, c.Context)
		return config, err
	case c.Kubelet != nil:
		return readKubeletIdentity(c)
	default:
		return readKubeconfig(c)
	}
}

// kubeconfigField returns the field of the agent configuration that holds the path of the kubeconfig.
func (c Access) kubeconfigField() string {
	if c.Kubelet != nil {
		return "kubelet.kubeconfig"
	}
	return "kubernetes.kubeconfig"
}

// newKubeconfigError reports a problem with the content of the kubeconfig.
func (c Access) newKubeconfigError(err error) error {
	return &permanentError{fmt.Errorf("%s %s: %w", c.kubeconfigField(), c.Kubeconfig, err)}
}

// readKubeconfig reads an agent's kubeconfig, applying the rules for secret files. A missing file is a temporary error,
// because the kubelet creates it after joining the cluster.
func readKubeconfig(c Access) (*rest.Config, error) {
	data, err := secretfile.Read(c.Kubeconfig)
	if err != nil {
		err = fmt.Errorf("%s: %w", c.kubeconfigField(), err)
		if errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
		return nil, &permanentError{err}
	}
	config, err := parseKubeconfig(data, c.Kubeconfig)
	if err != nil {
		return nil, c.newKubeconfigError(err)
	}
	return config, nil
}

// decodeKubeconfig decodes the kubeconfig with the given file name, and makes the paths in it absolute.
func decodeKubeconfig(data []byte, name string) (*api.Config, error) {
	if err := strictyaml.CheckCost(data); err != nil {
		return nil, err
	}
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
	return file, clientcmd.ResolveLocalPaths(file)
}

func parseKubeconfig(data []byte, name string) (*rest.Config, error) {
	file, err := decodeKubeconfig(data, name)
	if err != nil {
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
	switch {
	case !isHTTPSURL(config.Host):
		return nil, errors.New("server must be a URL such as https://192.0.2.10:6443")
	case config.Insecure:
		return nil, errors.New("insecure-skip-tls-verify is not allowed because the API server could be impersonated; set certificate-authority instead")
	}
	return config, nil
}

func isHTTPSURL(address string) bool {
	server, err := url.Parse(address)
	return err == nil && server.Scheme == "https" && server.Host != ""
}

// ServerAddress returns the host and port of the server in the kubeconfig.
func (c Access) ServerAddress() string {
	config, err := readKubeconfig(c)
	if err != nil {
		return ""
	}
	server, err := url.Parse(config.Host)
	if err != nil {
		return ""
	}
	if server.Port() == "" {
		return strings.TrimSuffix(server.Host, ":") + ":443"
	}
	return server.Host
}
