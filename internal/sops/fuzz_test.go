package sops

import (
	"errors"
	"testing"
)

// Whatever somebody makes of a file: to read it, decrypt it and write it ends, and what is written is no larger than allowed. The key
// is not the file's, so each goes as far as its first encrypted value; some have none.
func FuzzRead(f *testing.F) {
	const (
		nothing = "encrypted_suffix: _none, age: [{recipient: a, enc: b}]}"
		flat    = "encrypted_suffix=_none\nsops_age__list_0__map_enc=b\n"
	)
	for name, text := range encrypted(f) {
		f.Add(name, text)
	}
	for _, text := range []string{"a: hunter2 # b\n", "# a\n- b\n", "a:\n  # b\n  - c # d\n  # e\n# f\n", "<<: a\n", "a: !!binary aGVsbG8=\n", "a: &a [*a]\n", "---\n---\n"} {
		f.Add("a.yaml", []byte(text+"sops: {mac: x, "+nothing))
	}
	f.Add("a.json", []byte(`{"a": [1, 1e99, null, {"b": "\u2028"}], "sops": {"mac": "x", "encrypted_suffix": "_none", "age": [{"enc": "b"}]}}`))
	f.Add("a.env", []byte("#a\nb=c\\n=\nsops_mac=x\nsops_"+flat))
	for _, text := range []string{"; a\nb = c\n[d]\n`=` = \"\"\"e\nf\"\"\"\n", "# a\n; b\n[DEFAULT]\nc = `#`\nd = \" \"\n"} {
		f.Add("a.ini", []byte(text+"[sops]\nmac = x\nage__list_0__map_enc = b\nencrypted_suffix = _none\n"))
	}
	f.Fuzz(func(t *testing.T, name string, text []byte) {
		file, err := readFile(name, text)
		if err != nil {
			return
		}
		plain := errors.Join(file.checkNoPlaintext(), file.duplicateKeyErr)
		if err := file.decrypt(make([]byte, keySize)); err == nil {
			t.Error("another key has decrypted it")
		}
		var out limitedBuffer
		_ = file.format.write(&out, file.documents)
		if out.buf.Len() > maxFileBytes {
			t.Errorf("it has %d bytes", out.buf.Len())
		}
		if _, err := Digest(name, text); err != nil && plain == nil && err.Error() != wrapFileError(name, errUnsupportedValue).Error() {
			t.Errorf("it has no digest: %v", err)
		}
	})
}
