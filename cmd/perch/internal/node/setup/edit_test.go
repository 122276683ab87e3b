package setup

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/packaging"
)

func TestDocument_Apply(t *testing.T) {
	url := newSetting("source.url", "https://example.com/a.git")
	key := newSetting("secrets.identities", listItem("/b"))
	const urlLine = `url: "https://example.com/a.git"`
	for name, tt := range map[string]struct {
		before  string
		setting setting
		after   string
	}{
		"an empty file":             {"", url, "source:\n  " + urlLine + "\n"},
		"only comments":             {"# Mine.", url, "# Mine.\nsource:\n  " + urlLine + "\n"},
		"an empty section":          {"source: # Git\n  # ref: main\n", url, "source: # Git\n  " + urlLine + "\n  # ref: main\n"},
		"an explicit null":          {"source: ~\n", url, "# Before perch setup: source: ~\nsource: {" + urlLine + "}\n"},
		"an empty value":            {"source:\n  url: # To do.\n", url, "source:\n  " + urlLine + " # To do.\n"},
		"a new section":             {"drift: report\n\n# End.\n", url, "drift: report\n\n# End.\nsource:\n  " + urlLine + "\n"},
		"a document end marker":     {"---\ndrift: report\n...\n", url, "---\ndrift: report\nsource:\n  " + urlLine + "\n...\n"},
		"the existing indentation":  {"source:\n    ref: 'dev'\n\ndrift: report\n", url, "source:\n    ref: 'dev'\n    " + urlLine + "\n\ndrift: report\n"},
		"after a multi-line value":  {"source:\n  ref: >-\n    dev\n", url, "source:\n  ref: >-\n    dev\n  " + urlLine + "\n"},
		"a flow mapping":            {"source: {ref: \"}\", auth: {}} # é\n", url, "source: {ref: \"}\", auth: {}, " + urlLine + "} # é\n"},
		"an empty flow mapping":     {"source: {}\n", url, "source: {" + urlLine + "}\n"},
		"JSON":                      {`{"drift": "report"}`, url, `{"drift": "report", source: {` + urlLine + "}}\n"},
		"a byte order mark":         {"\uFEFFsource:\r\n  ref: dev\r\n", url, "\uFEFFsource:\r\n  ref: dev\r\n  " + urlLine + "\r\n"},
		"an equal value":            {"source:\n  url: https://example.com/a.git\n", url, "source:\n  url: https://example.com/a.git\n"},
		"a different value":         {"source:\n  url: /old # Mine.\n", url, "source:\n  # Before perch setup: url: /old # Mine.\n  " + urlLine + " # Mine.\n"},
		"a value after wide text":   {"source: {ref: é, url: /old}\n", url, "# Before perch setup: source: {ref: é, url: /old}\nsource: {ref: é, " + urlLine + "}\n"},
		"a block list":              {"secrets:\n  identities:\n  - /a # Mine.\n", key, "secrets:\n  identities:\n  - /a # Mine.\n  - /b\n"},
		"a flow list":               {"secrets: {identities: [/a]}\n", key, "secrets: {identities: [/a, /b]}\n"},
		"an existing item":          {"secrets: {identities: [/b, /a]}\n", key, "secrets: {identities: [/b, /a]}\n"},
		"text that resembles YAML":  {"", newSetting("source.ref", "a\ndrift: #x"), "source:\n  ref: \"a\\ndrift: #x\"\n"},
		"text that resembles false": {"", newSetting("source.ref", "no"), "source:\n  ref: \"no\"\n"},
	} {
		t.Run(name, func(t *testing.T) {
			d, err := parseDocument([]byte(tt.before))
			if err != nil {
				t.Fatal(err)
			}
			// The second setting must have no effect.
			if err := d.apply(tt.setting, tt.setting); err != nil {
				t.Fatal(err)
			}
			if got := string(d.bytes()); got != tt.after {
				t.Errorf("got\n%s\nwant\n%s", got, tt.after)
			}
			if isChanged := tt.before != tt.after; isChanged != (len(d.applied) == 1) {
				t.Errorf("got applied settings %v", d.applied)
			}
		})
	}
}

func TestDocument_RefusesToChangeAnAlias(t *testing.T) {
	const before = "source:\n  auth: &auth {username: a}\n  mirrors: [{url: /m, auth: *auth}]\n"
	d, err := parseDocument([]byte(before))
	if err != nil {
		t.Fatal(err)
	}
	err = d.apply(newSetting("source.auth.username", "b"))
	if err == nil || !strings.Contains(err.Error(), "source.auth.username") || d.text != before {
		t.Errorf("got error %v and text\n%s", err, d.text)
	}
}

func TestParseDocument_NamesTheProblem(t *testing.T) {
	for content, want := range map[string]string{
		"\xff\xfea\x00":           "UTF-16",
		"drift: a\ndrift: b\n":    "line 2",
		"source:\n\turl: /a\n":    "line 2",
		"- not a configuration\n": "mapping",
	} {
		if _, err := parseDocument([]byte(content)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v for %q, want it to contain %q", err, content, want)
		}
	}
}

func TestDocument_KeepsEveryLineOfThePackagedConfiguration(t *testing.T) {
	d, err := parseDocument([]byte(packaging.Configuration))
	if err != nil {
		t.Fatal(err)
	}
	err = d.apply(newSetting("source.url", "/fleet.git"), newSetting("source.auth.githubApp.appID", int64(12345678)), newBootstrapSetting(false))
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(packaging.Configuration, "\nsource:\n", "\nsource:\n  url: /fleet.git\n  auth:\n    githubApp:\n      appID: 12345678\n", 1)
	if want += "etcd:\n  allowBootstrap: false\n"; d.text != want {
		t.Errorf("got\n%s", d.text)
	}
}
