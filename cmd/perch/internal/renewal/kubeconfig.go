package renewal

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"
)

// These are the fields of a kubeconfig that kubeadm replaces (k8s.io/client-go/tools/clientcmd/api/v1).
const (
	certificateField = "client-certificate-data"
	keyField         = "client-key-data"
	rootsField       = "certificate-authority-data"
)

var errNoEmbeddedCertificate = errors.New("its current context has no embedded client certificate")

// kubeconfig is a decoded kubeconfig. It is untyped, so that a comparison covers every field.
type kubeconfig struct {
	root map[string]any
	// user and cluster are the parts of root that the current context selects.
	user, cluster map[string]any
}

func parseKubeconfig(data []byte) (*kubeconfig, error) {
	k := &kubeconfig{}
	// The parser's error is dropped, because it could quote the key.
	if yaml.Unmarshal(data, &k.root) != nil {
		return nil, errors.New("it is not a valid kubeconfig")
	}
	context := k.findEntry("context", k.root["current-context"])
	k.user = k.findEntry("user", context["user"])
	k.cluster = k.findEntry("cluster", context["cluster"])
	switch {
	case k.user == nil || k.cluster == nil:
		return nil, errors.New("its current context selects no user or no cluster")
	case len(decodeField(k.user, certificateField)) == 0:
		return nil, errNoEmbeddedCertificate
	}
	return k, nil
}

// findEntry returns the context, user or cluster with a name, or nil.
func (k *kubeconfig) findEntry(kind string, name any) map[string]any {
	wanted, _ := name.(string)
	entries, _ := k.root[kind+"s"].([]any)
	for _, item := range entries {
		if entry, _ := item.(map[string]any); entry["name"] == wanted {
			content, _ := entry[kind].(map[string]any)
			return content
		}
	}
	return nil
}

// decodeField returns the value of a base64 field, or nil if it is missing or invalid.
func decodeField(entry map[string]any, field string) []byte {
	text, _ := entry[field].(string)
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	return data
}

// listRoots identifies the trusted CAs by name and key. A CA certificate that was reissued with other dates is the same CA.
func (k *kubeconfig) listRoots() []string {
	var roots []string
	for _, ca := range parseCertificates(decodeField(k.cluster, rootsField)) {
		roots = append(roots, ca.Subject.String()+string(ca.RawSubjectPublicKeyInfo))
	}
	return toSet(roots)
}

// encodeWith sets the client certificate and the encoded CAs, and returns the file's content.
func (k *kubeconfig) encodeWith(certificate []byte, roots any) ([]byte, error) {
	k.user[certificateField] = base64.StdEncoding.EncodeToString(certificate)
	k.cluster[rootsField] = roots
	return yaml.Marshal(k.root)
}

// listChangedSettings returns the paths of the settings that differ, apart from those that kubeadm replaces. It omits the
// values, which may be secret.
func listChangedSettings(before, after *kubeconfig) (paths []string) {
	old := before.listSettings()
	current := after.listSettings()
	for _, path := range slices.Concat(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(current))) {
		if old[path] != current[path] {
			paths = append(paths, path)
		}
	}
	return toSet(paths)
}

// listSettings returns the values by path. kubeadm sorts named entries, and adds or omits empty values, so neither counts.
func (k *kubeconfig) listSettings() map[string]string {
	settings := map[string]string{}
	flatten(settings, "", k.root)
	context := k.findEntry("context", k.root["current-context"])
	user := fmt.Sprintf(".users[%v].user.", context["user"])
	cluster := fmt.Sprintf(".clusters[%v].cluster.", context["cluster"])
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
