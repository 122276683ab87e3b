package signature

import (
	"regexp"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Tag holds the headers of an annotated tag object.
type Tag struct {
	// Object is the full hash of the tagged object.
	Object string
	// Type is the type of the tagged object: "commit", "tree", "blob" or "tag".
	Type string
	// Name is the name recorded in the tag, such as "v1.2.0". A ref with a different name may point to the tag.
	Name string
}

// ParseTag parses a signed or unsigned annotated tag object without verifying it. Errors are of type
// *VerificationError.
func ParseTag(raw []byte) (Tag, error) {
	tag, _, _, err := parseTag(raw)
	return tag, err
}

func parseTag(raw []byte) (tag Tag, taggedAt time.Time, body []byte, err error) {
	list, body, err := parseHeaders(raw)
	if err != nil {
		return Tag{}, taggedAt, nil, err
	}
	want := []string{"object", "type", "tag", "tagger"}
	for i, h := range list {
		if i >= len(want) || h.name != want[i] {
			return Tag{}, taggedAt, nil, newVerificationError(ReasonInvalid, "tag has unexpected header %q; "+
				"it was not created by Git", sanitize.Text(h.name, 80))
		}
	}
	if len(list) != len(want) {
		return Tag{}, taggedAt, nil, newVerificationError(ReasonInvalid, "tag is missing header %q; "+
			"it was not created by Git", want[len(list)])
	}
	if tag.Object, err = list[0].parseHash(); err != nil {
		return Tag{}, taggedAt, nil, err
	}
	if tag.Type, err = list[1].singleLineValue(); err != nil {
		return Tag{}, taggedAt, nil, err
	}
	if tag.Name, err = list[2].singleLineValue(); err != nil {
		return Tag{}, taggedAt, nil, err
	}
	isKnownType := strings.Contains(" commit tree blob tag ", " "+tag.Type+" ")
	isPrintableName := tag.Name != "" && tag.Name == sanitize.Text(tag.Name, 1000)
	hasForbiddenChars := strings.ContainsAny(tag.Name, " ~^:?*[\\")
	if !isKnownType || !isPrintableName || hasForbiddenChars {
		return Tag{}, taggedAt, nil, newVerificationError(ReasonInvalid, "tag has an invalid type or name; it was not created by Git")
	}
	taggedAt, err = list[3].parseIdentityTime()
	return tag, taggedAt, body, err
}

// These lines start the supported types of signature.
const (
	markerPGP = "-----BEGIN PGP SIGNATURE-----"
	markerSSH = "-----BEGIN SSH SIGNATURE-----"
)

// signatureStartPattern matches the first line of every type of signature that Git recognizes.
var signatureStartPattern = regexp.MustCompile(`(?m)^-----BEGIN (PGP SIGNATURE|PGP MESSAGE|SIGNED MESSAGE|SSH SIGNATURE)-----`)

// splitTag splits a tag into its signature and payload like parse_signature in Git's gpg-interface.c. The signature
// starts at the last line that matches signatureStartPattern, and the payload is everything before it.
func splitTag(raw []byte) (signedObject, error) {
	tag, taggedAt, body, err := parseTag(raw)
	if err != nil {
		return signedObject{}, err
	}
	if tag.Type != "commit" {
		return signedObject{}, newVerificationError(ReasonUnsupported, "tag points to a %s; tag a commit instead", tag.Type)
	}
	found := signatureStartPattern.FindAllIndex(body, -1)
	if found == nil {
		return signedObject{}, newVerificationError(ReasonUnsigned, "tag %q is not signed; recreate it with git tag -s", tag.Name)
	}
	begin := len(raw) - len(body) + found[len(found)-1][0]
	return signedObject{raw[:begin], raw[begin:], taggedAt}, nil
}
