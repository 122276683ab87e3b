package signature_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

// faked makes gpg believe another time.
func faked(date string) []string {
	// The "!" freezes the clock (gpg(1)). Otherwise a slow gpg dates a key later than the next command's time.
	return list("--faked-system-time", date+"T000000!")
}

// What git and gpg say to an OpenPGP signature, and what we say.
func TestAnOpenPGPSignatureIsJudgedAsByGitOrMoreStrictly(t *testing.T) {
	r, g := newRepo(t), newGPG(t)
	key := g.make("Ada <ada@example.com>", "ed25519", "sign", "never")
	other := g.make("Grace <grace@example.com>", "ed25519", "sign", "never")
	rsa := g.make("Rosa <rosa@example.com>", "rsa2048", "sign", "never")
	weak := g.make("Mallory <mallory@example.com>", "rsa1024", "sign", "never")
	curve := g.make("Nina <nina@example.com>", "nistp384", "sign", "never")
	keyring, all := g.export(key), g.export()
	armored := g.run(nil, "--armor", "--export", key)
	unsigned := r.commit(nil, "commit", "-m", "Unsigned")
	good := r.commit(nil, join(g.signs(key), list("commit", "-S", "-m", "Signed"))...)
	tag := r.tag("v1", join(g.signs(key), list("tag", "-s"))...)
	sig := g.detach(unsigned, "-u", key)
	signed := func(args ...string) []byte { return embed(unsigned, g.detach(unsigned, args...)) }
	binary := g.run(unsigned, "--detach-sign", "-u", key)
	tomorrow := time.Now().Add(72 * time.Hour).UTC().Format("20060102")
	judgeAll(t, r, []verdict{
		{name: "good", raw: good, keyrings: [][]byte{keyring}, by: "Ada <ada@example.com> (openpgp " + key + ")"},
		{name: "an armored keyring", raw: good, keyrings: [][]byte{armored}, by: key},
		{name: "several armored blocks", raw: good, keyrings: [][]byte{append(g.run(nil, "--armor", "--export", other), armored...)}, by: key},
		{name: "several keyrings", raw: good, keyrings: [][]byte{g.export(other), keyring}, by: key},
		{name: "a tag", kind: "tag", raw: tag, keyrings: [][]byte{keyring}, by: key},
		{name: "rsa", raw: signed("-u", rsa), keyrings: [][]byte{all}, by: rsa},
		{name: "ecdsa", raw: signed("-u", curve), keyrings: [][]byte{all}, by: curve},
		{name: "unsigned", raw: unsigned, keyrings: [][]byte{keyring}, want: "unsigned"},
		{name: "an unknown key", raw: good, keyrings: [][]byte{g.export(other)}, want: "unknown-key"},
		{name: "no armor header, a comment", raw: embed(unsigned, bytes.Replace(sig, []byte("\n\n"), []byte("\nComment: x\nVersion: y\n\n"), 1)), keyrings: [][]byte{keyring}, by: key},
		{name: "an empty line behind the armor", raw: embed(unsigned, append(bytes.Clone(sig), "\n\n"...)), keyrings: [][]byte{keyring}, by: key},
		{name: "no checksum", raw: embed(unsigned, without(sig, "=")), keyrings: [][]byte{keyring}, by: key},
		{name: "a wrong checksum", raw: embed(unsigned, replaced(sig, "=", "=AAAA")), keyrings: [][]byte{keyring}, want: "broken"},
		{name: "fingerprint wanted", raw: good, keyrings: [][]byte{keyring}, principals: list(strings.ToLower(key)), by: key},
		{name: "e-mail address wanted", raw: good, keyrings: [][]byte{keyring}, principals: list("Ada@example.com"), by: key},
		{name: "not wanted", raw: good, keyrings: [][]byte{all}, principals: list(other, "grace@example.com"), want: "not-allowed", stricter: "principals names somebody else"},
		{name: "sha-1", raw: signed("-u", rsa, "--digest-algo", "SHA1"), keyrings: [][]byte{all}, want: "unsupported", stricter: "gpg 2.2 takes SHA-1 from its owner's keys"},
		{name: "sha-224", raw: signed("-u", rsa, "--digest-algo", "SHA224"), keyrings: [][]byte{all}, want: "unsupported", stricter: "no reason to take it"},
		{name: "rsa of 1024 bits", raw: signed("-u", weak), keyrings: [][]byte{all}, want: "not-allowed", stricter: "RSA is taken from 2048 bits"},
		{name: "text mode", raw: signed("-u", key, "--textmode"), keyrings: [][]byte{keyring}, want: "unsupported", stricter: "it does not cover the line ends"},
		{name: "two signatures in one armor", raw: signed("-u", key, "-u", other), keyrings: [][]byte{all}, want: "broken"},
		{name: "the same signature twice", raw: embed(unsigned, enarmor(append(bytes.Clone(binary), binary...))), keyrings: [][]byte{all}, want: "broken"},
		{name: "two armored blocks", raw: embed(unsigned, append(bytes.Clone(sig), sig...)), keyrings: [][]byte{all}, want: "broken"},
		{name: "garbage behind the armor", raw: embed(unsigned, append(bytes.Clone(sig), "garbage\n"...)), keyrings: [][]byte{keyring}, want: "broken", stricter: "gpg does not look there"},
		{name: "CRLF in the armor", raw: embed(unsigned, bytes.ReplaceAll(sig, []byte("\n"), []byte("\r\n"))), keyrings: [][]byte{keyring}, want: "broken", stricter: "git strips them when it signs"},
		{name: "a signed message instead of a signature", raw: embed(unsigned, g.run(unsigned, "--armor", "--sign", "-u", key)), keyrings: [][]byte{keyring}, want: "unsupported"},
		{name: "a signature with an end", raw: signed("-u", key, "--default-sig-expire", "10y"), keyrings: [][]byte{keyring}, by: key},
		{name: "a critical notation", raw: signed("-u", key, "--sig-notation", "!x@example.com=y"), keyrings: [][]byte{keyring}, want: "unsupported"},
		{name: "a signature of the future", raw: signed(join(list("-u", key), faked(tomorrow))...), keyrings: [][]byte{keyring}, want: "not-yet-valid", stricter: "gpg does not mind"},
		{name: "a private key in the keyring", raw: good, keyrings: [][]byte{g.run(nil, "--export-secret-keys", key)}, want: "keys", stricter: "a node that only verifies must not be able to sign"},
		{name: "a private key behind a public one", raw: good, keyrings: [][]byte{append(g.export(key), g.run(nil, "--export-secret-keys", other)...)}, want: "keys", stricter: "as above"},
		{name: "an ssh signature", raw: embed(unsigned, newSSHKey(t, "-t", "ed25519").detach(unsigned, "git")), keyrings: [][]byte{keyring}, want: "unknown-key"},
	})
}

// without drops the line that begins like that, and replaced puts another in its place.
func without(text []byte, begin string) []byte { return replaced(text, begin, "") }

func replaced(text []byte, begin, with string) []byte {
	var out strings.Builder
	for line := range strings.Lines(string(text)) {
		switch {
		case !strings.HasPrefix(line, begin):
			out.WriteString(line)
		case with != "":
			out.WriteString(with + "\n")
		}
	}
	return []byte(out.String())
}

func enarmor(body []byte) []byte {
	return []byte("-----BEGIN PGP SIGNATURE-----\n\n" + fold(base64.StdEncoding.EncodeToString(body)) + "-----END PGP SIGNATURE-----\n")
}

func fold(text string) string {
	var out strings.Builder
	for len(text) > 64 {
		out.WriteString(text[:64] + "\n")
		text = text[64:]
	}
	return out.String() + text + "\n"
}

// A key's whole life: what counts is how it was when it signed, and how it is now.
func TestAnOpenPGPKeyCountsWhileItIsValidThenAndNow(t *testing.T) {
	r, g := newRepo(t), newGPG(t)
	payload := r.commit(nil, "commit", "-m", "Signed")
	signed := func(args ...string) []byte { return embed(payload, g.detach(payload, args...)) }

	expired := g.make("Expired <expired@example.com>", "ed25519", "sign", "20240201T000000", faked("20240101")...)
	byExpired := signed(join(list("-u", expired), faked("20240115"))...)
	expiredNow := g.export(expired)

	renewed := g.make("Renewed <renewed@example.com>", "ed25519", "sign", "20240201T000000", faked("20240101")...)
	byRenewed := signed(join(list("-u", renewed), faked("20240115"))...)
	beforeRenewal := g.export(renewed)
	g.run(nil, join(faked("20240120"), list("--quick-set-expire", renewed, "20990101T000000"))...)

	revoked := g.make("Revoked <revoked@example.com>", "ed25519", "sign", "never")
	byRevoked := signed("-u", revoked)
	beforeRevocation := g.export(revoked)
	g.revoke(revoked)

	withSubkey := g.make("Subkey <subkey@example.com>", "ed25519", "cert", "never", faked("20240101")...)
	g.run(nil, join(faked("20240101"), list("--quick-add-key", withSubkey, "ed25519", "sign", "never"))...)
	sub := g.fingerprints(withSubkey)[1]
	bySub := signed("-u", sub+"!")
	subkeys := g.export(withSubkey)
	g.run(nil, join(faked("20240101"), list("--quick-add-key", withSubkey, "ed25519", "sign", "20240201T000000"))...)
	subExpired := g.fingerprints(withSubkey)[2]
	bySubExpired := signed(join(list("-u", subExpired+"!"), faked("20240115"))...)
	subkeysExpired := g.export(withSubkey)
	g.edit(withSubkey, "key 1", "revkey", "y", "0", "", "y", "save")

	const expiredSince = "Git 2.54 accepts a key that has expired since it signed, but the signer chooses that date"
	judgeAll(t, r, []verdict{
		{name: "an expired key", raw: byExpired, keyrings: [][]byte{expiredNow}, want: "expired", stricter: expiredSince},
		{name: "a renewed key, as it was", raw: byRenewed, keyrings: [][]byte{beforeRenewal}, want: "expired", stricter: expiredSince},
		{name: "a renewed key", raw: byRenewed, keyrings: [][]byte{g.export(renewed)}, by: renewed},
		{name: "a renewed key, and in another keyring as it was", raw: byRenewed, keyrings: [][]byte{g.export(renewed), beforeRenewal}, by: renewed},
		{name: "a key that was signed with before it was made", raw: signed(join(list("-u", expired, "--ignore-time-conflict", "--ignore-valid-from"), faked("20230101"))...), keyrings: [][]byte{expiredNow}, want: "not-yet-valid"},
		{name: "a signature that has expired", raw: signed(join(list("-u", renewed, "--default-sig-expire", "1d"), faked("20240121"))...), keyrings: [][]byte{g.export(renewed)}, want: "expired"},
		{name: "before the revocation", raw: byRevoked, keyrings: [][]byte{beforeRevocation}, by: revoked},
		{name: "a revoked key", raw: byRevoked, keyrings: [][]byte{g.export(revoked)}, want: "revoked"},
		{name: "a key that is revoked in another keyring", raw: byRevoked, keyrings: [][]byte{beforeRevocation, g.export(revoked)}, want: "revoked"},
		{name: "a signing subkey", raw: bySub, keyrings: [][]byte{subkeys}, by: withSubkey},
		{name: "an expired subkey", raw: bySubExpired, keyrings: [][]byte{subkeysExpired}, want: "expired", stricter: expiredSince},
		{name: "a subkey beside an expired one", raw: bySub, keyrings: [][]byte{subkeysExpired}, by: withSubkey},
		{name: "a revoked subkey", raw: bySub, keyrings: [][]byte{g.export(withSubkey)}, want: "revoked"},
		{name: "a revoked subkey beside its key as it was", raw: bySub, keyrings: [][]byte{subkeys, g.export(withSubkey)}, want: "revoked"},
	})

	for key, raw := range map[string][]byte{expired: byExpired, withSubkey: bySubExpired} {
		_, _, err := ours(t, verdict{keyrings: [][]byte{g.export(key)}}.config(t), "commit", raw)
		advice := regexp.MustCompile(`gpg (--quick-set-expire [^)]+)`).FindStringSubmatch(fmt.Sprint(err))
		if advice == nil {
			t.Fatalf("nothing is advised: %v", err)
		}
		g.run(nil, strings.Fields(advice[1])...)
		if _, _, err := ours(t, verdict{keyrings: [][]byte{g.export(key)}}.config(t), "commit", raw); err != nil {
			t.Errorf("%s does not help: %v", advice[0], err)
		}
	}
}
