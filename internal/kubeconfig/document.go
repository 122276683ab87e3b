package kubeconfig

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"
)

// These are the fields that the renewal of a certificate replaces.
const (
	certificateField = "client-certificate-data"
	keyField         = "client-key-data"
	rootsField       = "certificate-authority-data"
)

// Document is a kubeconfig with all of its fields, including those that Config omits, so that it can be compared and edited.
type Document struct {
	// Cluster and User belong to the current context.
	Cluster Cluster
	User    User

	context Context
	root    map[string]any
}

// ParseDocument parses a kubeconfig whose current context selects a cluster and a user. The error never quotes the text.
func ParseDocument(data []byte) (*Document, error) {
	config, err := Parse(data)
	if err != nil {
		return nil, err
	}
	d := &Document{}
	if d.Cluster, d.User, err = config.Current(); err != nil {
		return nil, err
	}
	d.context = config.Contexts[slices.IndexFunc(config.Contexts, func(entry NamedContext) bool { return entry.Name == config.CurrentContext })].Context
	if yaml.Unmarshal(data, &d.root) != nil || d.findEntry("user", d.context.User) == nil || d.findEntry("cluster", d.context.Cluster) == nil {
		return nil, fmt.Errorf("the context %q selects no user or no cluster", config.CurrentContext)
	}
	return d, nil
}

// findEntry returns the user or cluster with a name, or nil.
func (d *Document) findEntry(kind, name string) map[string]any {
	entries, _ := d.root[kind+"s"].([]any)
	for _, item := range entries {
		if entry, _ := item.(map[string]any); entry["name"] == name {
			content, _ := entry[kind].(map[string]any)
			return content
		}
	}
	return nil
}

// EncodeWith sets the client certificate and the CAs of the current context, and returns the file's content.
func (d *Document) EncodeWith(certificate, roots []byte) ([]byte, error) {
	d.User.ClientCertificateData = certificate
	d.Cluster.CertificateAuthorityData = roots
	d.findEntry("user", d.context.User)[certificateField] = base64.StdEncoding.EncodeToString(certificate)
	cluster := d.findEntry("cluster", d.context.Cluster)
	delete(cluster, rootsField)
	if len(roots) > 0 {
		cluster[rootsField] = base64.StdEncoding.EncodeToString(roots)
	}
	return yaml.Marshal(d.root)
}

// ListChangedSettings returns the sorted paths of the settings that differ, apart from the certificate, key and CAs of the
// current context. It omits the values, which may be secret.
func ListChangedSettings(before, after *Document) (paths []string) {
	old := before.listSettings()
	current := after.listSettings()
	all := maps.Clone(old)
	maps.Copy(all, current)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if old[path] != current[path] {
			paths = append(paths, path)
		}
	}
	return paths
}

// listSettings returns the values by path. client-go sorts named entries, and adds or omits empty values, so neither counts.
func (d *Document) listSettings() map[string]string {
	settings := map[string]string{}
	flatten(settings, "", d.root)
	user := fmt.Sprintf(".users[%s].user.", d.context.User)
	cluster := fmt.Sprintf(".clusters[%s].cluster.", d.context.Cluster)
	for _, path := range []string{".apiVersion", ".kind", user + certificateField, user + keyField, cluster + rootsField} {
		delete(settings, path)
	}
	return settings
}

func flatten(settings map[string]string, path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, child := range value {
			flatten(settings, path+"."+key, child)
		}
	case []any:
		for i, child := range value {
			var index any = i
			if entry, _ := child.(map[string]any); entry["name"] != nil {
				index = entry["name"]
			}
			flatten(settings, fmt.Sprintf("%s[%v]", path, index), child)
		}
	default:
		if isEmpty := value == nil || value == "" || value == false; !isEmpty {
			settings[path] = fmt.Sprint(value)
		}
	}
}
