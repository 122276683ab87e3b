package configcmd

import (
	"bytes"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/golden"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

func TestWhatConfigCheckPrints(t *testing.T) {
	c := CheckResult{File: "/etc/perch/perch.yaml", Valid: true, Node: "cp-1", SourceURL: "https://git.example.com/fleet.git", Problems: strictyaml.Problems{}}
	golden.AssertOutput(t, "config-check", c, c.printText)
	c.Node = ""
	golden.AssertOutput(t, "config-check-offline", c, c.printText)
	bad := CheckResult{File: c.File, Problems: strictyaml.Problems{{Line: 7, Field: "source.urll", Message: "unknown field"}}}
	var out bytes.Buffer // the text is the error's own
	if err := (&cli.Options{Output: "json"}).Print(&out, bad, nil); err != nil {
		t.Fatal(err)
	}
	golden.AssertFile(t, "config-check-bad.json.golden", out.Bytes())
}
