package cli

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestOptions_LogFormat(t *testing.T) {
	const override = "kube-system/etcd 3.7.3 -> 3.6.16"
	for name, tt := range map[string]struct {
		daemon   bool
		args     []string
		wantJSON bool
	}{
		"a command logs text into a pipe":    {},
		"the daemon logs JSON into a pipe":   {daemon: true, wantJSON: true},
		"the flag makes a command log JSON":  {args: []string{"--log-format", "json"}, wantJSON: true},
		"the flag makes the daemon log text": {daemon: true, args: []string{"--log-format=text"}},
	} {
		t.Run(name, func(t *testing.T) {
			o := &Options{Daemon: tt.daemon}
			cmd := &cobra.Command{}
			AddLogFormatFlag(o, cmd)
			if err := cmd.ParseFlags(tt.args); err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			o.NewLogger(&out).WithField("error", override).Error("refused")
			if isJSON := json.Valid(out.Bytes()); isJSON != tt.wantJSON {
				t.Errorf("JSON: got %t, want %t: %s", isJSON, tt.wantJSON, &out)
			}
			if !strings.Contains(out.String(), override) {
				t.Errorf("the override cannot be copied from %s", &out)
			}
		})
	}
}
