package signature

import (
	"regexp"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// Tag is what an annotated tag object says.
type Tag struct {
	Object string // 40 hexadecimal digits: what it points at
	Type   string // of Object: "commit", "tree", "blob" or "tag"
	Name   string // what its maker called it: "v1.2.0". A ref of another name may point at it
}

// ParseTag reads the content of an annotated tag object, signed or not. It does not verify anything. The error is a *Refusal.
func ParseTag(raw []byte) (Tag, error) {
	tag, _, _, err := parseTag(raw)
	return tag, err
}

func parseTag(raw []byte) (tag Tag, at time.Time, body []byte, err error) {
	list, body, err := headers(raw)
	if err != nil {
		return Tag{}, at, nil, err
	}
	want := []string{"object", "type", "tag", "tagger"}
	for i, h := range list {
		if i >= len(want) || h.name != want[i] {
			return Tag{}, at, nil, refuse(Broken, "the tag's header %q stands where it may not; it was not made by git", sanitize.Text(h.name, 80))
		}
	}
	if len(list) != len(want) {
		return Tag{}, at, nil, refuse(Broken, "the tag has no header %q; it was not made by git", want[len(list)])
	}
	if tag.Object, err = list[0].hash(); err != nil {
		return Tag{}, at, nil, err
	}
	if tag.Type, err = list[1].single(); err != nil {
		return Tag{}, at, nil, err
	}
	if tag.Name, err = list[2].single(); err != nil {
		return Tag{}, at, nil, err
	}
	if !strings.Contains(" commit tree blob tag ", " "+tag.Type+" ") || tag.Name == "" || tag.Name != sanitize.Text(tag.Name, 1000) || strings.ContainsAny(tag.Name, " ~^:?*[\\") {
		return Tag{}, at, nil, refuse(Broken, "the tag's type or name is none that git allows; it was not made by git")
	}
	at, err = list[3].ident()
	return tag, at, body, err
}

// The lines that begin a signature that is supported, and all of them: the last one begins the signature.
const (
	markerPGP = "-----BEGIN PGP SIGNATURE-----"
	markerSSH = "-----BEGIN SSH SIGNATURE-----"
)

var marker = regexp.MustCompile(`(?m)^-----BEGIN (PGP SIGNATURE|PGP MESSAGE|SIGNED MESSAGE|SSH SIGNATURE)-----`)

// splitTag takes a tag apart as parse_signature of git's gpg-interface.c does: the signature begins with the last line that begins like one, and
// everything before it is signed.
func splitTag(raw []byte) (signed, error) {
	tag, at, body, err := parseTag(raw)
	if err != nil {
		return signed{}, err
	}
	if tag.Type != "commit" {
		return signed{}, refuse(Unsupported, "the tag is of a %s; tag a commit", tag.Type)
	}
	found := marker.FindAllIndex(body, -1)
	if found == nil {
		return signed{}, refuse(Unsigned, "the tag %q is not signed; make it anew with git tag -s", tag.Name)
	}
	begin := len(raw) - len(body) + found[len(found)-1][0]
	return signed{raw[:begin], raw[begin:], at}, nil
}
