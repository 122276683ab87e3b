// Package kubeconfig reads the parts of a kubeconfig that perch needs without an API client. The format is defined in
// k8s.io/client-go/tools/clientcmd/api/v1.
package kubeconfig

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Config is a kubeconfig.
type Config struct {
	APIVersion     string         `json:"apiVersion,omitempty"`
	Kind           string         `json:"kind,omitempty"`
	CurrentContext string         `json:"current-context,omitempty"`
	Contexts       []NamedContext `json:"contexts,omitempty"`
	Clusters       []NamedCluster `json:"clusters,omitempty"`
	Users          []NamedUser    `json:"users,omitempty"`
}

// NamedContext pairs a cluster with a user.
type NamedContext struct {
	Name    string  `json:"name"`
	Context Context `json:"context"`
}

// Context holds the names of a cluster and a user.
type Context struct {
	Cluster string `json:"cluster"`
	User    string `json:"user"`
}

// NamedCluster is an entry of the list of clusters.
type NamedCluster struct {
	Name    string  `json:"name"`
	Cluster Cluster `json:"cluster"`
}

// Cluster describes how to reach and verify an API server.
type Cluster struct {
	Server                   string `json:"server"`
	TLSServerName            string `json:"tls-server-name,omitempty"`
	InsecureSkipTLSVerify    bool   `json:"insecure-skip-tls-verify,omitempty"`
	CertificateAuthority     string `json:"certificate-authority,omitempty"`
	CertificateAuthorityData []byte `json:"certificate-authority-data,omitempty"`
	ProxyURL                 string `json:"proxy-url,omitempty"`
}

// NamedUser is an entry of the list of users.
type NamedUser struct {
	Name string `json:"name"`
	User User   `json:"user"`
}

// User holds a credential.
type User struct {
	ClientCertificate     string `json:"client-certificate,omitempty"`
	ClientCertificateData []byte `json:"client-certificate-data,omitempty"`
	ClientKey             string `json:"client-key,omitempty"`
	ClientKeyData         []byte `json:"client-key-data,omitempty"`
	Token                 string `json:"token,omitempty"`
	TokenFile             string `json:"tokenFile,omitempty"`
	// Exec and AuthProvider are not nil if a plugin provides the credential.
	Exec         any `json:"exec,omitempty"`
	AuthProvider any `json:"auth-provider,omitempty"`
}

// Parse parses a kubeconfig. As in client-go, field names are case-sensitive and unknown fields are ignored. The error never
// quotes the text, which may hold a key.
func Parse(data []byte) (Config, error) {
	var config Config
	text, err := strictyaml.ConvertToJSON(data)
	if errors.As(err, new(*strictyaml.TooLargeError)) {
		return Config{}, fmt.Errorf("the kubeconfig is too costly to decode: %w", err)
	}
	if err != nil || json.UnmarshalCaseSensitivePreserveInts(text, &config) != nil {
		return Config{}, errors.New("not a valid kubeconfig")
	}
	return config, nil
}

// Current returns the cluster and the user of the current context. The user is empty if the context names none that exists.
func (c Config) Current() (Cluster, User, error) {
	i := slices.IndexFunc(c.Contexts, func(entry NamedContext) bool { return entry.Name == c.CurrentContext })
	if i < 0 {
		return Cluster{}, User{}, fmt.Errorf("the kubeconfig has no context %q", c.CurrentContext)
	}
	context := c.Contexts[i].Context
	var user User
	if i := slices.IndexFunc(c.Users, func(entry NamedUser) bool { return entry.Name == context.User }); i >= 0 {
		user = c.Users[i].User
	}
	i = slices.IndexFunc(c.Clusters, func(entry NamedCluster) bool { return entry.Name == context.Cluster })
	if i < 0 {
		return Cluster{}, user, fmt.Errorf("the kubeconfig has no cluster %q", context.Cluster)
	}
	return c.Clusters[i].Cluster, user, nil
}

// ResolvePaths makes relative paths relative to dir, which is the directory of the kubeconfig.
func (c *Config) ResolvePaths(dir string) {
	var paths []*string
	for i := range c.Clusters {
		paths = append(paths, &c.Clusters[i].Cluster.CertificateAuthority)
	}
	for i := range c.Users {
		user := &c.Users[i].User
		paths = append(paths, &user.ClientCertificate, &user.ClientKey, &user.TokenFile)
	}
	for _, file := range paths {
		if *file != "" && !path.IsAbs(*file) {
			*file = path.Join(dir, *file)
		}
	}
}

// Encode returns a kubeconfig with one cluster and one user.
func Encode(cluster Cluster, user User) ([]byte, error) {
	const name = "default"
	return yaml.Marshal(Config{
		APIVersion:     "v1",
		Kind:           "Config",
		CurrentContext: name,
		Contexts:       []NamedContext{{Name: name, Context: Context{Cluster: name, User: name}}},
		Clusters:       []NamedCluster{{Name: name, Cluster: cluster}},
		Users:          []NamedUser{{Name: name, User: user}},
	})
}

// UsesPlugin reports whether another program provides the credential.
func (u User) UsesPlugin() bool { return u.Exec != nil || u.AuthProvider != nil }
