package render

import (
	"cmp"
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

// checkSecrets refuses plain text in all of them, whether a Pod mounts it or not: it is in Git.
func (c *configs) checkSecrets() {
	for _, name := range slices.Sorted(maps.Keys(c.found["Secret"])) {
		secret := c.get("Secret", name)
		for _, key := range slices.Sorted(maps.Keys(secret.BinaryData)) {
			if message := describePlaintext(secret, key); message != "" && !c.allowPlain() {
				c.problem("Secret", name, strictyaml.Problem{Field: "data[" + key + "]", Message: message})
			}
		}
	}
}

// describePlaintext returns the message for a key of a Secret whose value is readable in Git, and "" for any other key.
func describePlaintext(secret *configmap.Object, key string) string {
	const exposed = "is in plain text, and Git keeps it for everybody who can read the repository"
	encrypted, isEncrypted := secret.Encrypted[key]
	switch {
	case len(secret.BinaryData[key]) == 0, encrypted.SecretKey != nil:
		return ""
	case !isEncrypted:
		return fmt.Sprintf("%q %s: encrypt it with sops, under data or stringData of a Secret manifest or as a file of a secretGenerator, "+
			"and change the secret; or allow such Secrets by allowPlainSecrets: true in %s. "+
			"One that only replacements read is left out by the annotation config.kubernetes.io/local-config: \"true\"", key, exposed, nodeselect.File)
	case sops.IsAllPlaintext(encrypted.Name, encrypted.Text):
		return fmt.Sprintf("file %q %s: sops has encrypted none of its values, because of a rule such as encrypted_regex. "+
			"Correct the rule in .sops.yaml, decrypt the file, change the secrets, and encrypt it again; if it holds no secret, use a ConfigMap", encrypted.Name, exposed)
	}
	return ""
}

// allowPlain reports whether the fleet file beside the overlays lets Secrets be in plain text. What is wrong with that file others say.
func (c *configs) allowPlain() bool {
	if c.fleet == nil {
		c.fleet = new(nodeselect.Fleet)
		if data, err := fs.ReadFile(c.walker.src.tree, nodeselect.File); err == nil {
			*c.fleet, _ = nodeselect.Parse(data) //nolint:errcheck // what is broken allows nothing
		}
	}
	return c.fleet.AllowPlainSecrets
}

// readSecret reads a Secret, and says what is wrong with it. What sops has encrypted stays so here: only the node that mounts it has the key.
func (c *configs) readSecret(found *resource.Resource, text []byte, into *configmap.Object) (ps strictyaml.Problems) {
	if hasSopsField(found) {
		ps.Add("sops", "comes from an inline patch or from a List, where its MAC cannot be verified: put the encrypted Secret in a file of its own, and name that file")
		return ps
	}
	read, ps := podcheck.Secret(text)
	if _, is := read.Data["sops_mac"]; is {
		ps.Add("data", "comes from an encrypted file below envs, whose values cannot be decrypted one by one: name the file below files, and mount it")
		return ps
	}
	into.BinaryData, into.Encrypted = read.Data, map[string]configmap.Encrypted{}
	for _, key := range slices.Sorted(maps.Keys(read.Data)) {
		field := "data[" + key + "]"
		value := read.Data[key]
		encrypted, isPlaceholder := c.walker.placeholders[string(value)]
		switch {
		case isPlaceholder:
			into.Encrypted[key] = encrypted
		case c.walker.isCopiedPlaceholder(string(value)):
			ps.Add(field, "%s", copiedPlaceholderMessage)
			delete(into.BinaryData, key)
		case sops.Encrypted(value):
			file := cmp.Or(c.walker.encrypted[string(value)], key)
			digest, err := sops.Digest(file, value)
			ps.Note(field, err)
			into.Encrypted[key] = configmap.Encrypted{Digest: digest, Name: file, Text: value}
			if isSecretManifest(c.walker.src.documents(value)) {
				at, _ := c.locate(found, strictyaml.Problem{Field: field})
				c.walker.warnAt(at, "%q is a Secret manifest, so Pods get the whole manifest as the file %q, not a file for each of its keys: "+
					"name it under resources instead, with only data and stringData encrypted", file, key)
			}
		}
	}
	return ps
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
