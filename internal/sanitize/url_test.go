package sanitize

import "testing"

func TestURL_HidesEverySecret(t *testing.T) {
	for _, test := range []struct{ raw, masked, omitted string }{
		{"", "", ""},
		{"https://example.com:6443/a", "https://example.com:6443/a", "https://example.com:6443/a"},
		{"https://token@example.com/a?key=secret#more", "https://xxxxx@example.com/a?xxxxx", "https://example.com/a"},
		{"HTTPS://user:se/c@ret@example.com", "HTTPS://xxxxx@example.com", "HTTPS://example.com"},
		{"user:sec://ret@example.com:a.git", "xxxxx@example.com:a.git", "example.com:a.git"},
		{"https://user:sec?ret@example.com", "xxxxx", "xxxxx"},
		{"https://example.com/a?user=a@b", "https://example.com/a?xxxxx", "https://example.com/a"},
		{"docker://user:secret@example.com/a@sha256:12", "docker://xxxxx@example.com/a@sha256:12", "docker://example.com/a@sha256:12"},
	} {
		if masked, omitted := URL(test.raw, Mask), URL(test.raw, ""); masked != test.masked || omitted != test.omitted {
			t.Errorf("%q: got %q and %q, want %q and %q", test.raw, masked, omitted, test.masked, test.omitted)
		}
	}
}

func TestReduceURLs_KeepsOnlySchemeAndHost(t *testing.T) {
	for text, want := range map[string]string{
		`Post "https://authz.test:8443/secret?timeout=3s": EOF`:   `Post "https://authz.test:8443": EOF`,
		`("Post \"https://authz.test/secret\": EOF")`:             `("Post \"https://authz.test\": EOF")`,
		"see https://a.test/secret, or (http://[::1]:80#secret).": "see https://a.test, or (http://[::1]:80).",
		"https://user:se@cret@a.test/it's<secret>x":               "https://a.test",
		"https://a.test/secret@secret/secret":                     "https://a.test",
		"https://a.test?secret":                                   "https://a.test",
		"https://user:se/cret@a.test":                             "https://xxxxx",
		"https://a.test:1,https://b.test/secret":                  "https://a.test:1",
		"https://a.test:2379 is down":                             "https://a.test:2379 is down",
		`get /api/v1/nodes: 500`:                                  `get /api/v1/nodes: 500`,
	} {
		if got := ReduceURLs(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
