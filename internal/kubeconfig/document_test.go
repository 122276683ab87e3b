package kubeconfig

import (
	"slices"
	"strings"
	"testing"
)

const twoUsers = `current-context: a
contexts: [{name: a, context: {cluster: c, user: current}}]
clusters: [{name: c, cluster: {server: "https://192.0.2.1", certificate-authority-data: YQ==}}]
users:
- {name: other, user: {client-certificate-data: Yg==}}
- {name: current, user: {client-certificate-data: Yw==, as: admin}}
`

func mustParseDocument(t *testing.T, text string) *Document {
	t.Helper()
	d, err := ParseDocument([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDocument_EncodeWithKeepsOtherSettings(t *testing.T) {
	data, err := mustParseDocument(t, twoUsers).EncodeWith([]byte("certificate"), []byte("roots"))
	if err != nil {
		t.Fatal(err)
	}
	d := mustParseDocument(t, string(data))
	if string(d.User.ClientCertificateData) != "certificate" || string(d.Cluster.CertificateAuthorityData) != "roots" {
		t.Errorf("the current context lacks the new data:\n%s", data)
	}
	if paths := ListChangedSettings(mustParseDocument(t, twoUsers), d); len(paths) > 0 {
		t.Errorf("other settings have changed: %q", paths)
	}
}

func TestListChangedSettings_CoversUnknownFieldsAndOtherUsers(t *testing.T) {
	edited := strings.NewReplacer(", as: admin", "", "Yg==", "ZA==").Replace(twoUsers)
	got := ListChangedSettings(mustParseDocument(t, twoUsers), mustParseDocument(t, edited))
	if want := []string{".users[current].user.as", ".users[other].user.client-certificate-data"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestParseDocument_RequiresAUser(t *testing.T) {
	if _, err := ParseDocument([]byte(strings.Replace(twoUsers, "user: current", "user: missing", 1))); err == nil {
		t.Error("a context without a user is accepted")
	}
}
