package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"sigs.k8s.io/kustomize/api/resource"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/render/podcheck"
)

// checkSecrets rejects plaintext values in all Secrets. Secrets that no Pod mounts are included, because they are in
// Git too.
func (c *configObjects) checkSecrets() {
	for _, name := range slices.Sorted(maps.Keys(c.resources["Secret"])) {
		secret := c.get("Secret", name)
		for _, key := range slices.Sorted(maps.Keys(secret.BinaryData)) {
			if message := describePlaintext(secret, key); message != "" && !c.allowsPlaintext() {
				c.addProblem("Secret", name, strictyaml.Problem{Field: "data[" + key + "]", Message: message})
			}
		}
		annotations := c.resources["Secret"][name].GetAnnotations()
		for _, key := range slices.Sorted(maps.Keys(annotations)) {
			if hasPlaintextCopy(annotations[key]) && !c.allowsPlaintext() {
				c.addProblem("Secret", name, strictyaml.Problem{Field: "metadata.annotations[" + key + "]", Message: plaintextCopyMessage})
			}
		}
	}
}

// describePlaintext returns an error message if the value of a Secret key is readable in Git, and an empty string
// otherwise.
func describePlaintext(secret *configmap.Object, key string) string {
	const exposed = "is in plaintext and remains readable in the Git history"
	encrypted, isEncrypted := secret.Encrypted[key]
	switch {
	case len(secret.BinaryData[key]) == 0, encrypted.SecretKey != nil:
		return ""
	case !isEncrypted:
		return fmt.Sprintf("%q %s: encrypt it with sops, under data or stringData of a Secret manifest or as a file of a secretGenerator, "+
			"and rotate the secret; or set allowPlainSecrets: true in the fleet file (%s). "+
			"To exclude a Secret that only replacements use, annotate it with config.kubernetes.io/local-config: \"true\"", key, exposed, nodeselect.File)
	case sops.IsAllPlaintext(encrypted.Name, encrypted.Text):
		return fmt.Sprintf("file %q %s: sops encrypted none of its values because of a rule such as encrypted_regex. "+
			"Fix the rule in .sops.yaml, decrypt the file, rotate the secrets and encrypt it again; if it contains no secrets, use a ConfigMap", encrypted.Name, exposed)
	}
	return ""
}

const plaintextCopyMessage = "holds a copy of the Secret's values, which is in plaintext and remains readable in the Git history: " +
	"remove the annotation with `sops edit`, and rotate the secret; or set allowPlainSecrets: true in the fleet file (" + nodeselect.File + ")"

// hasPlaintextCopy reports whether an annotation holds a Secret with a readable value. `kubectl apply` stores the whole
// object as JSON in an annotation (corev1.LastAppliedConfigAnnotation), which a rule that encrypts only data and
// stringData leaves as it is. The annotation's name is ignored, because other tools may keep such a copy too.
func hasPlaintextCopy(annotation string) bool {
	var object struct {
		Kind       string         `json:"kind"`
		Data       map[string]any `json:"data"`
		StringData map[string]any `json:"stringData"`
	}
	if json.Unmarshal([]byte(annotation), &object) != nil || object.Kind != "Secret" {
		return false
	}
	for _, values := range []map[string]any{object.Data, object.StringData} {
		for _, value := range values {
			text, _ := value.(string)
			isEmpty := value == nil || value == ""
			if !isEmpty && !isEncryptedValue(text) {
				return true
			}
		}
	}
	return false
}

// checkMountedManifests rejects a plaintext copy of a Secret in an encrypted file that Pods mount as a whole.
func (c *configObjects) checkMountedManifests(file string, docs []strictyaml.Document) {
	for _, doc := range docs {
		if field, line, found := doc.Find(hasPlaintextCopy); found && !c.allowsPlaintext() {
			c.walker.addProblem(file, line, field, "%s", plaintextCopyMessage)
		}
	}
}

// allowsPlaintext reports whether the tree's fleet file allows plaintext Secrets. Errors in the fleet file are reported
// elsewhere.
func (c *configObjects) allowsPlaintext() bool {
	src := c.walker.src
	if src.fleet == nil {
		src.fleet = new(nodeselect.Fleet)
		if data, err := fs.ReadFile(src.tree, nodeselect.File); err == nil {
			*src.fleet, _ = nodeselect.Parse(data) //nolint:errcheck // An invalid fleet file allows nothing.
		}
	}
	return src.fleet.AllowPlainSecrets
}

// readSecret decodes and validates a Secret. Encrypted values stay encrypted, because only the node that mounts them
// has the key.
func (c *configObjects) readSecret(res *resource.Resource, text []byte, into *configmap.Object) (problems strictyaml.Problems) {
	if hasSopsField(res) {
		problems.Add("sops", "comes from an inline patch or from a List, where its MAC cannot be verified: move the encrypted Secret to a separate file and refer to that file")
		return problems
	}
	secret, problems := podcheck.DecodeSecret(text)
	if _, hasMAC := secret.Data["sops_mac"]; hasMAC {
		problems.Add("data", "comes from an encrypted file under envs, whose values cannot be decrypted individually: list the file under files and mount it")
		return problems
	}
	into.BinaryData = secret.Data
	into.Encrypted = map[string]configmap.EncryptedFile{}
	for _, key := range slices.Sorted(maps.Keys(secret.Data)) {
		field := "data[" + key + "]"
		value := secret.Data[key]
		encrypted, isPlaceholder := c.walker.placeholders[string(value)]
		switch {
		case isPlaceholder:
			into.Encrypted[key] = encrypted
		case c.walker.isCopiedPlaceholder(string(value)):
			problems.Add(field, "%s", copiedPlaceholderMessage)
			delete(into.BinaryData, key)
		case sops.HasEncryptedValue(value):
			file := cmp.Or(c.walker.encryptedFiles[string(value)], key)
			digest, err := sops.Digest(file, value)
			problems.AddError(field, err)
			into.Encrypted[key] = configmap.EncryptedFile{Digest: digest, Name: file, Text: value}
			docs := c.walker.src.parseDocuments(value)
			c.checkMountedManifests(file, docs)
			if isSecretManifest(docs) {
				at, _ := c.locate(res, strictyaml.Problem{Field: field})
				c.walker.addWarningAt(at, "%q is a Secret manifest, so Pods get the whole manifest as the file %q, not a file for each of its keys: "+
					"list it under resources instead, with only data and stringData encrypted", file, key)
			}
		}
	}
	return problems
}

// isSecretManifest reports whether an encrypted file holds a Secret, even if its kind is encrypted.
func isSecretManifest(docs []strictyaml.Document) bool {
	return slices.ContainsFunc(docs, func(doc strictyaml.Document) bool {
		kind, _ := doc.Scalar("kind")
		hasValues := doc.Line("data") > 0 || doc.Line("stringData") > 0
		return hasValues && (kind == "Secret" || isEncryptedValue(kind))
	})
}

func hasSopsField(object *resource.Resource) bool { return object.Field("sops") != nil }
