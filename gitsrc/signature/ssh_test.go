package signature_test

import (
	"bytes"
	"testing"
)

// What git and ssh-keygen say to an SSH signature, and what we say.
func TestAnSSHSignatureIsJudgedAsByGitOrMoreStrictly(t *testing.T) {
	r := newRepo(t)
	key, other := newSSHKey(t, "-t", "ed25519"), newSSHKey(t, "-t", "ed25519")
	unsigned := r.commit(nil, "commit", "-m", "Unsigned")
	good := r.commit(nil, join(key.signs(), list("commit", "-S", "-m", "Signed"))...)
	old := r.commit(list("GIT_COMMITTER_DATE=2020-06-01T00:00:00Z"), join(key.signs(), list("commit", "-S", "-m", "Old"))...)
	tag := r.tag("v1", join(key.signs(), list("tag", "-s"))...)
	line := key.line("ada@example.com", "")
	cases := []verdict{
		{name: "good", raw: good, signers: line, by: "ada@example.com (ssh SHA256:"},
		{name: "a tag", kind: "tag", raw: tag, signers: line, by: "ada@example.com"},
		{name: "unsigned", raw: unsigned, signers: line, want: "unsigned"},
		{name: "an unknown key", raw: good, signers: other.line("ada@example.com", ""), want: "unknown-key"},
		{name: "no key at all", raw: good, signers: "# nobody\n", want: "keys"},
		{name: "the other namespace", raw: embed(unsigned, key.detach(unsigned, "file")), signers: line, want: "not-allowed"},
		{name: "namespaces with git", raw: good, signers: key.line("ada@example.com", `namespaces="file,g?t"`), by: "ada"},
		{name: "namespaces without git", raw: good, signers: key.line("ada@example.com", `namespaces="file"`), want: "not-allowed"},
		{name: "namespaces that exclude git", raw: good, signers: key.line("ada@example.com", `namespaces="*,!git"`), want: "not-allowed"},
		{name: "valid-before in the past", raw: good, signers: key.line("ada@example.com", `valid-before="20250101"`), want: "expired"},
		{name: "valid-after in the future", raw: good, signers: key.line("ada@example.com", `valid-after="20990101Z"`), want: "not-yet-valid"},
		{name: "valid then and now", raw: good, signers: key.line("ada@example.com", `valid-after="20200101",valid-before="209901010000Z"`), by: "ada"},
		{name: "valid then and not now", raw: old, signers: key.line("ada@example.com", `valid-before="20210101"`), want: "expired",
			stricter: "the committer's date is the signer's own to choose"},
		{name: "valid now and not then", raw: old, signers: key.line("ada@example.com", `valid-after="20210101"`), want: "not-yet-valid"},
		{name: "the second line is valid", raw: good, signers: key.line("ada@example.com", `valid-before="20250101"`) + key.line("grace@example.com", ""), by: "grace"},
		{name: "a pattern", raw: good, signers: key.line("*@example.com", ""), by: "*@example.com"},
		{name: "only a negated pattern", raw: good, signers: key.line("!ada@example.com", ""), want: "not-allowed"},
		{name: "several principals in quotes", raw: good, signers: key.line(`"ada@example.com,grace@example.com"`, ""), by: "ada@example.com"},
		{name: "a principal that is wanted", raw: good, signers: key.line("*@example.com", ""), principals: list("x@example.org", "ada@example.com"), by: "ada@example.com"},
		{name: "a principal that is not wanted", raw: good, signers: line, principals: list("grace@example.com"), want: "not-allowed", stricter: "principals names somebody else"},
		{name: "a plain key of an authority's line", raw: good, signers: key.line("ada@example.com", "cert-authority"), want: "unknown-key"},
		{name: "a bad line behind the good one", raw: good, signers: line + "ada@example.com nonsense\n", want: "keys", stricter: "ssh-keygen stops at the good line"},
		{name: "a bad line before the good one", raw: good, signers: "ada@example.com nonsense\n" + line, want: "keys", stricter: "ssh-keygen passes over some bad lines"},
		{name: "CRLF in the armor", raw: bytes.ReplaceAll(good, []byte("SIGNATURE-----\n"), []byte("SIGNATURE-----\r\n")), signers: line, want: "broken",
			stricter: "OpenSSH 10.5 accepts these line endings"},
		{name: "two signatures", raw: embed(unsigned, append(key.detach(unsigned, "git"), other.detach(unsigned, "git")...)), signers: line, want: "broken",
			stricter: "ssh-keygen reads the first and does not look further"},
		{name: "garbage behind the armor", raw: embed(unsigned, append(key.detach(unsigned, "git"), "garbage\n"...)), signers: line, want: "broken",
			stricter: "ssh-keygen does not look there"},
		{name: "an empty line behind the armor", raw: embed(unsigned, append(key.detach(unsigned, "git"), "\n\n"...)), signers: line, by: "ada"},
	}
	judgeAll(t, r, cases)
}

func TestSSHKeysOfEveryKindThatIsStrongEnoughCount(t *testing.T) {
	r := newRepo(t)
	payload := r.commit(nil, "commit", "-m", "Signed")
	for _, c := range []struct {
		name, want, stricter string
		args                 []string
	}{
		{"rsa of 2048 bits", "", "", list("-t", "rsa", "-b", "2048")},
		{"rsa of 1024 bits", "unsupported", "ssh-keygen takes RSA from 1024 bits", list("-t", "rsa", "-b", "1024")},
		{"ecdsa of 256 bits", "", "", list("-t", "ecdsa", "-b", "256")},
		{"ecdsa of 384 bits", "", "", list("-t", "ecdsa", "-b", "384")},
		{"ecdsa of 521 bits", "", "", list("-t", "ecdsa", "-b", "521")},
	} {
		t.Run(c.name, func(t *testing.T) {
			key := newSSHKey(t, c.args...)
			verdict{kind: "commit", raw: embed(payload, key.detach(payload, "git")), signers: key.line("ada@example.com", ""), want: c.want, stricter: c.stricter, by: "ada"}.judge(t, r)
		})
	}
}

func TestACertificateCountsForThePrincipalsThatItsAuthorityNamed(t *testing.T) {
	r := newRepo(t)
	payload := r.commit(nil, "commit", "-m", "Signed")
	authority, other, key := newSSHKey(t, "-t", "ed25519"), newSSHKey(t, "-t", "ed25519"), newSSHKey(t, "-t", "rsa", "-b", "2048")
	line := authority.line("*@example.com", "cert-authority")
	signed := func(args ...string) []byte {
		return embed(payload, key.certify(authority, args...).detach(payload, "git"))
	}
	ada := signed("-n", "root,ada@example.com")
	strong, weak := newSSHKey(t, "-t", "rsa", "-b", "2048"), newSSHKey(t, "-t", "rsa", "-b", "1024")
	by := func(authority sshKey, args ...string) []byte {
		return embed(payload, key.certify(authority, append(args, "-n", "ada@example.com")...).detach(payload, "git"))
	}
	judgeAll(t, r, []verdict{
		{name: "an rsa authority", raw: by(strong), signers: strong.line("*", "cert-authority"), by: "ada"},
		{name: "a weak authority", raw: by(weak), signers: weak.line("*", "cert-authority"), want: "unsupported", stricter: "RSA is taken from 2048 bits"},
		{name: "an authority that signs with sha-1", raw: by(strong, "-t", "ssh-rsa"), signers: strong.line("*", "cert-authority"), want: "unsupported", stricter: "ssh-keygen does not look at how a certificate is signed"},
		{name: "good", raw: ada, signers: line, by: "ada@example.com"},
		{name: "an authority that is unknown", raw: ada, signers: other.line("*", "cert-authority"), want: "unknown-key"},
		{name: "an authority that is listed as a plain key", raw: ada, signers: authority.line("*", ""), want: "unknown-key"},
		{name: "a key that is listed without its certificate", raw: ada, signers: key.line("*", ""), want: "unknown-key"},
		{name: "another principal", raw: signed("-n", "ada@example.org"), signers: line, want: "not-allowed"},
		{name: "no principal", raw: signed(), signers: line, want: "not-allowed"},
		{name: "a host", raw: signed("-h", "-n", "ada@example.com"), signers: line, want: "not-allowed"},
		{name: "expired", raw: signed("-n", "ada@example.com", "-V", "20200101:20210101"), signers: line, want: "expired"},
		{name: "not yet valid", raw: signed("-n", "ada@example.com", "-V", "20980101:20990101"), signers: line, want: "not-yet-valid"},
		{name: "wanted", raw: ada, signers: line, principals: list("ada@example.com"), by: "ada@example.com"},
		{name: "not wanted", raw: ada, signers: line, principals: list("root"), want: "not-allowed", stricter: "principals names somebody else"},
		{name: "a critical option", raw: signed("-n", "ada@example.com", "-O", "force-command=true"), signers: line, want: "broken",
			stricter: "the option restricts the certificate to something else than signatures"},
	})
}
