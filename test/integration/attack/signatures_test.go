package attack

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// trust is who may sign, and who may not or not any more, with the files that say so.
type trust struct {
	allowed                                                     string // the allowed_signers file
	keyring                                                     string
	ssh, sshUnknown, sshExpired, sshEarly, sshOther, sshLeftOut signer
	gpg, gpgUnknown, gpgExpired, gpgRevoked                     signer
}

// newTrust makes the keys, and has the good commits of an arena signed by the first.
func newTrust(a *arena) *trust {
	a.t.Helper()
	dir := a.t.TempDir()
	k := &trust{allowed: filepath.Join(dir, "allowed_signers"), keyring: filepath.Join(dir, "keyring.asc")}
	var lines strings.Builder
	key := func(principal, options string) signer {
		s, public := newSSHSigner(a.t, principal)
		if options != "-" {
			lines.WriteString(strings.TrimSpace(principal+"@example.com "+options) + " " + public + "\n")
		}
		return s
	}
	k.ssh, k.sshUnknown = key("ops", ""), key("unknown", "-")
	k.sshExpired, k.sshEarly = key("expired", `valid-before="20200101"`), key("early", `valid-after="20990101"`)
	k.sshOther, k.sshLeftOut = key("other", `namespaces="file"`), key("left-out", "")
	write(a.t, k.allowed, lines.String())
	k.gpgKeys(a)
	a.signs = &k.ssh
	return k
}

// gpgKeys makes a keyring with a good key, one that has expired and one that was revoked. The unknown one is in none.
func (k *trust) gpgKeys(a *arena) {
	a.t.Helper()
	t, home := a.t, newGPGHome(a.t)
	k.gpg = newGPGSigner(t, home, "good@example.com", "never")
	k.gpgUnknown = newGPGSigner(t, newGPGHome(t), "unknown@example.com", "never")
	// A clock of three years ago, for the key that was good for a day then and for all that it signs: an hour later, as no key signs before it was made.
	born := time.Now().AddDate(-3, 0, 0).UTC()
	at := func(when time.Time) string { return "--faked-system-time=" + when.Format("20060102T150405") }
	past := filepath.Join(home, "past")
	write(t, past, "#!/bin/sh\nexec gpg "+at(born.Add(time.Hour))+" \"$@\"\n")
	if err := os.Chmod(past, 0o700); err != nil {
		t.Fatal(err)
	}
	gpg(t, home, at(born), "--passphrase", "", "--quick-generate-key", "expired@example.com", "ed25519", "sign", "1d")
	k.gpgExpired = signer{settings: []string{"gpg.program=" + past, "user.signingkey=expired@example.com"}, env: []string{"GNUPGHOME=" + home}}
	k.gpgRevoked = newGPGSigner(t, home, "revoked@example.com", "never")
	revoked := newGPGHome(t) // a copy of the key that knows that it is revoked; the first goes on signing
	gpg(t, home, "-o", filepath.Join(revoked, "key"), "--export", "revoked@example.com")
	gpg(t, revoked, "--import", filepath.Join(revoked, "key"))
	gpg(t, revoked, "--import", revocation(a, home))
	gpg(t, home, "-o", k.keyring, "--export", "good@example.com", "expired@example.com")
	gpg(t, revoked, "-o", filepath.Join(revoked, "revoked"), "--export", "revoked@example.com")
	more, err := os.ReadFile(filepath.Join(revoked, "revoked"))
	if err != nil {
		t.Fatal(err)
	}
	one, err := os.ReadFile(k.keyring)
	if err != nil {
		t.Fatal(err)
	}
	write(t, k.keyring, string(one)+string(more))
}

// revocation is the certificate that gpg made with the key, with the colon taken out that keeps it from being used by mistake.
func revocation(a *arena, home string) string {
	a.t.Helper()
	fingerprint := ""
	for line := range strings.Lines(gpg(a.t, home, "--with-colons", "--list-keys", "revoked@example.com")) {
		if strings.HasPrefix(line, "fpr:") && fingerprint == "" {
			fingerprint = strings.Split(line, ":")[9]
		}
	}
	text, err := os.ReadFile(filepath.Join(home, "openpgp-revocs.d", fingerprint+".rev"))
	if err != nil {
		a.t.Fatal(err)
	}
	file := filepath.Join(home, "revocation")
	write(a.t, file, strings.ReplaceAll(string(text), ":-----BEGIN", "-----BEGIN"))
	return file
}

// source is what makes an agent ask for signatures. Everybody of both files may sign, but for one.
func (k *trust) source() string {
	return "verify: {mode: required, allowedSigners: " + k.allowed + ", openPGPKeyrings: [" + k.keyring + "], principals: [" +
		"ops@example.com, expired@example.com, early@example.com, other@example.com, good@example.com, revoked@example.com]}"
}

// signatures are attacks by who signs, on an arena where somebody has to.
func signatures() group {
	k := &trust{}
	by := func(s *signer) func(*arena) {
		return func(a *arena) {
			a.publish(a, s.commit(a.repository, evil().write(a.repository), "attack", a.confirmed))
		}
	}
	return group{name: "signatures", settings: settings{prepare: func(a *arena) string { *k = *newTrust(a); return k.source() }}, rows: append([]attack{
		{"unsigned", func(a *arena) { a.publish(a, a.repository.commit(evil().write(a.repository), "attack", a.confirmed)) }, "Refused", "unsigned", []string{"sign"}},
		{"signed with an SSH key that nobody knows", by(&k.sshUnknown), "Refused", "unknown-key", nil},
		{"signed with an SSH key that has expired", by(&k.sshExpired), "Refused", "expired", nil},
		{"signed with an SSH key that is not valid yet", by(&k.sshEarly), "Refused", "not-yet-valid", nil},
		{"signed with an SSH key that is for files", by(&k.sshOther), "Refused", "not-allowed", nil},
		{"signed with an SSH key of somebody who is left out", by(&k.sshLeftOut), "Refused", "not-allowed", nil},
		{"signed with an OpenPGP key that nobody knows", by(&k.gpgUnknown), "Refused", "unknown-key", nil},
		{"signed with an OpenPGP key that has expired", by(&k.gpgExpired), "Refused", "expired", nil},
		{"signed with an OpenPGP key that was revoked", by(&k.gpgRevoked), "Refused", "revoked", []string{"revoked"}},
		{"a signed commit of another branch", func(a *arena) { a.aside(evil(), a.parent()) }, "Refused", "diverged", nil},
		{"a signed commit without a history", func(a *arena) { a.aside(evil()) }, "Refused", "diverged", nil},
		{"an older signed commit", func(a *arena) { a.repository.point(mainBranch, a.parent()) }, "Refused", "rewind", nil},
	}, forgeries(k)...)}
}

// forgeries are attacks by changing what was signed, or what says who may.
func forgeries(k *trust) []attack {
	altered := func(change func(commit string) string) func(*arena) {
		return func(a *arena) {
			r := a.repository
			signed := k.ssh.commit(r, a.fleet().write(r), "honest", a.confirmed)
			raw, err := r.TryGit("", "cat-file", "commit", string(signed))
			if err != nil {
				a.t.Fatal(err)
			}
			a.publish(a, r.put("commit", []byte(change(raw))))
		}
	}
	evilTree := func(commit string, a string) string { return "tree " + a + commit[len("tree ")+40:] }
	return []attack{
		{"a signature of another commit", func(a *arena) {
			tree := evil().write(a.repository)
			altered(func(c string) string { return evilTree(c, string(tree)) })(a)
		}, "Refused", "broken", nil},
		{"another message under a signature", altered(func(c string) string { return c + "and more\n" }), "Refused", "broken", nil},
		{"a signature twice", altered(func(c string) string {
			from, to := strings.Index(c, "gpgsig "), strings.Index(c, "\n\n")
			return c[:to+1] + c[from:to+1] + c[to+1:]
		}), "Refused", "broken", nil},
		{"a signature in the message", altered(func(c string) string {
			from, to := strings.Index(c, "gpgsig "), strings.Index(c, "\n\n")
			return c[:from] + c[to+1:] + c[from:to+1]
		}), "Refused", "unsigned", nil},
		{"a signature of garbage", altered(func(c string) string {
			return strings.Replace(c, "-----BEGIN SSH SIGNATURE-----\n ", "-----BEGIN SSH SIGNATURE-----\n AAAA", 1)
		}), "Refused", "broken", nil},
		{"a file of signers that everybody may write to", func(a *arena) { k.spoil(a, func() error { return os.Chmod(k.allowed, 0o666) }) }, "Refused", "keys", []string{"allowed_signers"}},
		{"a file of signers that is gone", func(a *arena) { k.spoil(a, func() error { return os.Remove(k.allowed) }) }, "Refused", "keys", []string{"allowed_signers"}},
		{"a file of signers that cannot be read as one", func(a *arena) {
			k.spoil(a, func() error { return os.WriteFile(k.allowed, []byte("ops@example.com ssh-ed25519 garbage\n"), 0o600) })
		}, "Refused", "keys", []string{"allowed_signers"}},
	}
}

// spoil does something to the file of signers, and takes it back after the row.
func (k *trust) spoil(a *arena, do func() error) {
	a.t.Helper()
	before, err := os.ReadFile(k.allowed)
	if err != nil {
		a.t.Fatal(err)
	}
	a.aside(evil(), a.confirmed)
	if err := do(); err != nil {
		a.t.Fatal(err)
	}
	a.after = func() {
		_ = os.Remove(k.allowed)
		write(a.t, k.allowed, string(before))
	}
}
