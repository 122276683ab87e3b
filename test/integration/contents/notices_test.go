//go:build packages

package contents

import (
	"bytes"
	"debug/buildinfo"
	"strings"
	"testing"
)

const noticesFile = "THIRD-PARTY-NOTICES"

func TestPackage_HasTheLicensesOfAllLinkedCode(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		dir := map[string]string{"deb": documentation, "rpm": "/usr/share/licenses/perch/"}[b.kind]
		notices := string(b.files[dir+noticesFile].data)
		info, err := buildinfo.Read(bytes.NewReader(b.files["/usr/bin/perch"].data))
		if err != nil {
			t.Fatal(err)
		}
		want := []string{
			"\nGo " + info.GoVersion + ": LICENSE\n",
			"Redistributions in binary form must reproduce", "Permission is hereby granted", "TERMS AND CONDITIONS FOR USE",
			": NOTICE\n", "/third_party/forked/",
		}
		for _, module := range info.Deps {
			want = append(want, "\n"+module.Path+" "+module.Version+": ")
		}
		for _, text := range want {
			if !strings.Contains(notices, text) {
				t.Errorf("%s lacks %q", noticesFile, text)
			}
		}
	})
}
