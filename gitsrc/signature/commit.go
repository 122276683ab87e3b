package signature

import (
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

var commitHeaderOrderPattern = regexp.MustCompile(`^tree (parent )*author committer `)

// splitCommit splits a commit into its signature and payload like parse_signed_commit in Git's commit.c. The signature
// is the gpgsig header, and the payload is everything except the gpgsig and gpgsig-sha256 headers. To ensure that all
// parsers agree on the content, it accepts only the layout that Git writes: tree, parents, author and committer, in
// that order and without repetition.
func splitCommit(raw []byte) (signedObject, error) {
	list, body, err := parseHeaders(raw)
	if err != nil {
		return signedObject{}, err
	}
	var s signedObject
	var names strings.Builder
	for _, h := range list {
		switch h.name {
		case "tree", "parent":
			_, err = h.parseHash()
		case "author":
			_, err = h.parseIdentityTime()
		case "committer":
			s.signedAt, err = h.parseIdentityTime()
		case "encoding":
			_, err = h.singleLineValue()
		case "gpgsig":
			s.signature = append(h.value, '\n')
		}
		if err != nil {
			return signedObject{}, err
		}
		// Git excludes every header with this prefix from the payload.
		if !strings.HasPrefix(h.name, "gpgsig") {
			s.payload = append(s.payload, h.raw...)
		}
		names.WriteString(h.name + " ")
	}
	numLeading := strings.Count(commitHeaderOrderPattern.FindString(names.String()), " ")
	if numLeading == 0 {
		return signedObject{}, newVerificationError(ReasonInvalid, "commit does not start with tree, parent, "+
			"author and committer headers; it was not created by Git")
	}
	isForbidden := map[string]bool{"tree": true, "parent": true, "author": true, "committer": true}
	for _, h := range list[numLeading:] {
		isSignature := strings.HasPrefix(h.name, "gpgsig")
		isUnknownSignature := isSignature && h.name != "gpgsig" && h.name != "gpgsig-sha256"
		if isForbidden[h.name] || isUnknownSignature {
			return signedObject{}, newVerificationError(ReasonInvalid, "header %q is misplaced or repeated; "+
				"the object was not created by Git", sanitize.Text(h.name, 80))
		}
		isForbidden[h.name] = isSignature || h.name == "encoding"
	}
	if s.signature == nil {
		return signedObject{}, newVerificationError(ReasonUnsigned, "commit is not signed")
	}
	s.payload = append(s.payload, body...)
	return s, nil
}
