package render

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Nodes decrypt only files that belong to Secrets. The checks in this file prevent encrypted values from reaching a Pod
// in any other way.

// allowCiphertextAnnotation, when set to "true" on a ConfigMap, allows encrypted values for Pods that decrypt them.
const allowCiphertextAnnotation = "perch/allow-ciphertext"

const copiedPlaceholderMessage = "is copied from an encrypted value of a Secret, which only the node can decrypt: remove the replacement and mount the Secret"

var encodedPlaceholderPrefix = base64.StdEncoding.EncodeToString([]byte(placeholderPrefix))

// isCopiedPlaceholder reports whether value contains a placeholder that a replacement has copied from data or
// stringData.
func (w *walker) isCopiedPlaceholder(value string) bool {
	return len(w.placeholders) > 0 && (strings.Contains(value, placeholderPrefix) || strings.Contains(value, encodedPlaceholderPrefix))
}

// checkNoPlaceholder rejects a Pod into which an encrypted value was copied.
func (w *walker) checkNoPlaceholder(pod []byte) error {
	if len(w.placeholders) == 0 {
		return nil
	}
	for _, doc := range w.src.parseDocuments(pod) {
		if field, _, found := doc.Find(w.isCopiedPlaceholder); found {
			return strictyaml.Problems{{Field: field, Message: copiedPlaceholderMessage}}
		}
	}
	return nil
}

// findCiphertext returns a message for each key of a ConfigMap whose value is encrypted.
func (c *configObjects) findCiphertext(name string, configMap *corev1.ConfigMap) map[string]string {
	values := map[string]string{}
	maps.Copy(values, configMap.Data)
	for key, value := range configMap.BinaryData {
		values[key] = string(value)
	}
	isAllowed := configMap.Annotations[allowCiphertextAnnotation] == "true"
	messages := map[string]string{}
	for key, value := range values {
		switch {
		case c.walker.isCopiedPlaceholder(value):
			messages[key] = fmt.Sprintf("key %q of ConfigMap %s %s", key, name, copiedPlaceholderMessage)
		case !isAllowed && sops.IsCiphertext([]byte(value)):
			messages[key] = fmt.Sprintf("key %q of ConfigMap %s%s is encrypted with sops, but perch decrypts only Secrets: list the file under files in a secretGenerator and mount the Secret; "+
				"if the Pod decrypts it itself, annotate the ConfigMap with %s: \"true\"", key, name, c.walker.describeEncryptedSource(value), allowCiphertextAnnotation)
		}
	}
	return messages
}

// describeEncryptedSource returns a message fragment that names the generator file containing an encrypted value.
func (w *walker) describeEncryptedSource(value string) string {
	var files []string
	for text, file := range w.encryptedFiles {
		if strings.Contains(text, value) {
			files = append(files, file)
		}
	}
	if len(files) == 0 {
		return ""
	}
	return fmt.Sprintf(" (file %q)", slices.Min(files))
}
