package images

import (
	"encoding/base64"
	"maps"
	"net/url"
	"strings"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/kubernetes/pkg/credentialprovider"
	"k8s.io/kubernetes/pkg/util/parsers"
)

// lookupCredentials returns the node's credentials for an image, most specific first, or a single nil entry if there
// are none. The files are read for every pull, so that a fix takes effect on the next attempt; the kubelet caches them
// for five minutes.
//
// The files and their order are the same as the kubelet's (pkg/credentialprovider/config.go), with / as the working
// directory, which is the default for systemd services. `perch once` may run in any directory and must not pick up an
// unrelated config.json there.
func (p *Puller) lookupCredentials(image image) []*criv1.AuthConfig {
	// The name was validated by collectImages.
	repository, _, _, _ := parsers.ParseImageName(image.name)
	keyring := &credentialprovider.BasicDockerKeyring{}
	config := p.readDockerConfig()
	maps.DeleteFunc(config, isInvalidRegistry)
	keyring.Add(nil, config)
	found, _ := keyring.Lookup(repository)
	if len(found) == 0 {
		return []*criv1.AuthConfig{nil}
	}
	var auths []*criv1.AuthConfig
	for _, c := range found {
		auths = append(auths, &criv1.AuthConfig{
			Username: c.Username, Password: c.Password, Auth: c.Auth,
			ServerAddress: c.ServerAddress, IdentityToken: c.IdentityToken, RegistryToken: c.RegistryToken,
		})
	}
	return auths
}

// readDockerConfig returns the first readable Docker configuration. Like the kubelet, it does not merge files and
// silently skips unreadable ones.
func (p *Puller) readDockerConfig() credentialprovider.DockerConfig {
	if config, err := credentialprovider.ReadDockerConfigJSONFile(p.searchPaths(credentialprovider.DefaultDockerConfigJSONPaths())); err == nil {
		return config
	}
	config, err := credentialprovider.ReadDockercfgFile(p.searchPaths(credentialprovider.DefaultDockercfgPaths()))
	if err != nil {
		return nil
	}
	return config
}

// isInvalidRegistry reports whether an entry's registry is not a valid URL. Kubernetes ignores such entries too, but
// logs them to stderr, including their contents.
func isInvalidRegistry(registry string, _ credentialprovider.DockerConfigEntry) bool {
	if !strings.HasPrefix(registry, "https://") && !strings.HasPrefix(registry, "http://") {
		registry = "https://" + registry
	}
	_, err := url.Parse(registry)
	return err != nil
}

// searchPaths replaces the first two default search paths with the kubelet's root and working directories. It avoids
// the credentialprovider package's preferred path, which is global to the process.
func (p *Puller) searchPaths(paths []string) []string {
	return append([]string{p.kubeletRoot, "/"}, paths[2:]...)
}

// secretValues returns the strings that must be redacted from errors. Values shorter than four bytes are skipped,
// because they cannot be distinguished from other text.
func secretValues(auth *criv1.AuthConfig) (secrets []string) {
	if auth == nil {
		return nil
	}
	pair := base64.StdEncoding.EncodeToString([]byte(auth.Username + ":" + auth.Password))
	for _, secret := range []string{pair, auth.Password, auth.Auth, auth.IdentityToken, auth.RegistryToken} {
		if len(secret) >= 4 {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}
