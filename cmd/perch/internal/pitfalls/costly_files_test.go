package pitfalls

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
)

func TestFind_NamesTheChecksThatACostlyFileSkips(t *testing.T) {
	newFile := func(name string, aliases int) configmap.File {
		text := "a: &a " + strings.Repeat("VALUE", 20_000) + "\nb: [" + strings.Repeat("*a, ", aliases) + "]"
		return configmap.File{Path: name, Data: []byte(text)}
	}
	const skip = " is too costly to decode (aliases expand to more than 16 MiB by line 2), so CI and the nodes skip the checks of "

	t.Run("a file of a flag", func(t *testing.T) {
		server := newServer(t, "--encryption-provider-config=/config/keys", newFile("keys", 10_000))
		expectWarning(t, server, "/config/keys"+skip+"its syntax, encryption keys and KMS plugins")
	})
	t.Run("a file that another file names", func(t *testing.T) {
		admission := configmap.File{Path: "a.yaml", Data: []byte("plugins: [{name: PodSecurity, path: /config/b.yaml}]")}
		server := newServer(t, "--admission-control-config-file=/config/a.yaml", admission, newFile("b.yaml", 10_000))
		expectWarning(t, server, "/config/b.yaml"+skip+"its syntax and content")
	})
	t.Run("a few aliases", func(t *testing.T) {
		expectWarning(t, newServer(t, "--a=/config/a.yaml", newFile("a.yaml", 10)), "")
	})
}
