package signature

import (
	"regexp"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

var commitBegins = regexp.MustCompile(`^tree (parent )*author committer `)

// splitCommit takes a commit apart as parse_signed_commit of git's commit.c does: the signature is the header gpgsig, and signed is everything but the
// headers gpgsig and gpgsig-sha256. Only a commit as git writes it is taken apart at all: tree, parents, author and committer once and in this
// order, so that every reader finds the same in it.
func splitCommit(raw []byte) (signed, error) {
	list, body, err := headers(raw)
	if err != nil {
		return signed{}, err
	}
	var s signed
	var names strings.Builder
	for _, h := range list {
		switch h.name {
		case "tree", "parent":
			_, err = h.hash()
		case "author":
			_, err = h.ident()
		case "committer":
			s.at, err = h.ident()
		case "encoding":
			_, err = h.single()
		case "gpgsig":
			s.signature = append(h.value, '\n')
		}
		if err != nil {
			return signed{}, err
		}
		if !strings.HasPrefix(h.name, "gpgsig") { // git leaves every header out of what is signed that begins like this
			s.payload = append(s.payload, h.raw...)
		}
		names.WriteString(h.name + " ")
	}
	first := strings.Count(commitBegins.FindString(names.String()), " ")
	if first == 0 {
		return signed{}, refuse(Broken, "it does not begin with tree, parents, author and committer; it was not made by git")
	}
	done := map[string]bool{"tree": true, "parent": true, "author": true, "committer": true}
	for _, h := range list[first:] {
		isSignature := strings.HasPrefix(h.name, "gpgsig")
		if done[h.name] || isSignature && h.name != "gpgsig" && h.name != "gpgsig-sha256" {
			return signed{}, refuse(Broken, "the header %q stands where it may not, or twice; it was not made by git", sanitize.Text(h.name, 80))
		}
		done[h.name] = isSignature || h.name == "encoding"
	}
	if s.signature == nil {
		return signed{}, refuse(Unsigned, "the commit is not signed; sign it (git commit --amend -S, or git rebase --exec for several) and push again")
	}
	s.payload = append(s.payload, body...)
	return s, nil
}
