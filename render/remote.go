package render

import (
	"fmt"
	"path"
	"regexp"
	"strings"
)

// remotePatterns matches the paths that kustomize treats as remote (api/internal/loader IsRemoteFile, api/internal/git
// NewRepoSpecFromURL), and some that past or future versions may. No path in a repository needs to have these forms.
var remotePatterns = []*regexp.Regexp{
	regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*:`),                   // https://…, ssh://…, file://…, http:…, git::…, host:path
	regexp.MustCompile(`://`),                                         // prefix/scheme://…
	regexp.MustCompile(`^[^/]*@[^/]*:`),                               // git@host:org/repo
	regexp.MustCompile(`(?i)^([^/@]*@)?github\.com[/:]`),              // github.com/org/repo
	regexp.MustCompile(`[?&](ref|version|submodules|timeout|depth)=`), // org/repo?ref=v1
	regexp.MustCompile(`[^/.]//`),                                     // org/repo//path
	regexp.MustCompile(`\.git(/|$|\?)`),                               // org/repo.git/path
	regexp.MustCompile(`(^|/)_git/`),                                  // org/project/_git/repo
}

const vendorHint = ": perch renders without network access; vendor it into the repository and use a relative path"

// describeInvalidPath returns the reason why a kustomization path cannot refer to a file in the repository, or an empty
// string if it can.
func describeInvalidPath(p string) string {
	for _, re := range remotePatterns {
		if re.MatchString(p) {
			return fmt.Sprintf("%q is remote", p) + vendorHint
		}
	}
	switch {
	case p == "":
		return "must not be empty"
	case path.IsAbs(p):
		return fmt.Sprintf("%q is absolute: must be relative to this kustomization's directory", p)
	case strings.ContainsAny(p, "\\\x00\n\r"):
		return fmt.Sprintf("%q is not a slash-separated path", p)
	}
	return ""
}

// remoteHint returns advice for a missing path that looks like a remote one, such as bitbucket.org/org/repo.
func remoteHint(p string) string {
	first, rest, _ := strings.Cut(p, "/")
	dot := strings.LastIndexByte(first, '.')
	looksLikeHost := dot > 0 && dot < len(first)-1
	if rest != "" && looksLikeHost {
		return "; if it is remote" + vendorHint
	}
	return ""
}

// toLocalPath rewrites any path so that kustomize cannot treat it as remote. The result starts with ./ or ../, which
// rules out a scheme, user or host. It is also clean, which rules out "//" and the query forms that require a host.
func toLocalPath(p string) string {
	p = path.Clean(p)
	if p == ".." || strings.HasPrefix(p, "../") {
		return p
	}
	return "./" + strings.TrimPrefix(p, "/")
}
