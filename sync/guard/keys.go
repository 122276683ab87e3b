package guard

import (
	"cmp"
	"io/fs"
	"path"
	"slices"

	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// ReadKeyNames returns what the repository shows of the encryption keys of the API server among some manifests.
func ReadKeyNames(set render.Manifests) keyring.Keyring {
	if servers := findInstances(set, apiServer); len(servers) > 0 {
		return servers[0].readKeyNames()
	}
	return keyring.Keyring{}
}

// FindUnstagedTokenKey returns a --service-account-key-file that a change adds or edits while it also replaces the key that
// signs tokens, or an empty string. The repository does not show the private key, so the two need not belong together.
func FindUnstagedTokenKey(c Change) string {
	for _, step := range planTransitions(findInstances(c.Before, apiServer), findInstances(c.After, apiServer)) {
		if step.added == nil || len(step.removed) == 0 {
			continue
		}
		old, next := step.removed[0], *step.added
		oldSigner, nextSigner := old.settings.Get(signingKeyFlag), next.settings.Get(signingKeyFlag)
		if oldSigner == "" || nextSigner == "" || old.identifyFile(oldSigner) == next.identifyFile(nextSigner) {
			continue
		}
		for _, file := range next.settings.Values(keyFileFlag) {
			isSame := func(oldFile string) bool { return old.identifyFile(oldFile) == next.identifyFile(file) }
			if !slices.ContainsFunc(old.settings.Values(keyFileFlag), isSame) {
				return file
			}
		}
	}
	return ""
}

// identifyFile returns a text that is equal for two files in containers if they have the same source.
func (p instance) identifyFile(name string) string {
	if file := p.volumeFile(name); file != nil {
		return identifyContent(*file)
	}
	return "path " + cmp.Or(p.hostFile(name), path.Clean(name))
}

// identifyContent returns a text that is equal for two files of ConfigMaps or Secrets if they have the same content.
func identifyContent(file configmap.File) string {
	if file.Encrypted != nil {
		return "digest " + file.Encrypted.Digest
	}
	return "data " + string(file.Data)
}

func (p instance) readKeyNames() keyring.Keyring { return keyring.ReadNames(p.settings, p.readFile) }

// readFile returns a file of a ConfigMap or a Secret in the container, as it is in Git.
func (p instance) readFile(name string) ([]byte, error) {
	switch file := p.volumeFile(name); {
	case file == nil:
	case file.Encrypted == nil:
		return file.Data, nil
	case file.Encrypted.SecretKey == nil:
		return file.Encrypted.Text, nil
	}
	return nil, fs.ErrNotExist
}

// volumeFile returns the file of a ConfigMap or a Secret that has a path in the container, or nil.
func (p instance) volumeFile(name string) *configmap.File {
	return configmap.FindFile(p.volumes, p.hostFile(name))
}
