package kubeconfig

import (
	"reflect"
	"strings"
	"testing"
)

const twoContexts = `current-context: b
contexts:
- {name: a, context: {cluster: a, user: a}}
- {name: b, context: {cluster: b, user: b, namespace: ignored}}
clusters:
- {name: a, cluster: {server: "https://a"}}
- {name: b, cluster: {server: "https://b", Server: "https://wrong-case", certificate-authority: pki/ca.crt}}
users:
- {name: a, user: {exec: {command: plugin}}}
- {name: b, user: {client-certificate-data: Y2VydA==, client-key: /pki/key}}
`

func TestConfig_Current(t *testing.T) {
	wantCluster := Cluster{Server: "https://b", CertificateAuthority: "/etc/pki/ca.crt"}
	wantUser := User{ClientCertificateData: []byte("cert"), ClientKey: "/pki/key"}
	encoded, err := Encode(wantCluster, wantUser)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"the current context is selected":        twoContexts,
		"a file from Windows gives the same":     "\uFEFF" + strings.ReplaceAll(twoContexts, "\n", "\r\n"),
		"an encoded kubeconfig can be read back": string(encoded),
	} {
		t.Run(name, func(t *testing.T) {
			config, err := Parse([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			config.ResolvePaths("/etc")
			cluster, user, err := config.Current()
			if err != nil || !reflect.DeepEqual(cluster, wantCluster) || !reflect.DeepEqual(user, wantUser) {
				t.Errorf("Current() = %+v, %+v, %v", cluster, user, err)
			}
		})
	}
}

func TestParse_DoesNotQuoteTheFile(t *testing.T) {
	if _, err := Parse([]byte("users: [{user: {client-key-data: [hunter2]}}]")); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("error = %v, want one without the key", err)
	}
}
