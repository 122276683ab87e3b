package render

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestListAgentFiles_FindsRelativePathsInAnySection(t *testing.T) {
	for section, want := range map[string][]string{
		`[{"a": [{"urlFile": "./b"}, {"caFile": "b"}], "c": {"keyFile": "x/../../a"}}]`:    {"../a", "b"},
		`[{"urlFile": "/etc/shadow", "caFile": "", "keyFile": 1, "url": "a"}]`:             nil,
		`[{"nodeSelector": {"matchLabels": {"myFile": "a"}}, "nodeNames": ["otherFile"]}]`: nil,
		`"text"`: nil,
		``:       nil,
	} {
		if got := ListAgentFiles(nodeselect.Fleet{Agents: json.RawMessage(section)}); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q for %s", got, want, section)
		}
	}
}

func TestReadAgentSettings_FailsOnlyIfTheTreeFails(t *testing.T) {
	tree := fstest.MapFS{
		"largest":   {Data: make([]byte, maxAgentFileBytes)},
		"too-large": {Data: make([]byte, maxAgentFileBytes+1)},
	}
	for name, want := range map[string]string{
		"largest":     "",
		"too-large":   "exceeds the limit",
		"missing":     "names no file",
		"largest/x":   "names no file",
		"../largest":  "is outside the repository",
		".":           "is a directory",
		"a\x00\n\\ b": "names no file",
	} {
		section, err := json.Marshal(map[string]string{"urlFile": name})
		if err != nil {
			t.Fatal(err)
		}
		settings, err := ReadAgentSettings(t.Context(), tree, nil, nodeselect.Fleet{Agents: section})
		file := settings.Files[name]
		if err != nil || !strings.Contains(file.Problem, want) || (want == "") != (file.Content != nil) {
			t.Errorf("%q: got %d bytes, problem %q and error %v; want %q", name, len(file.Content), file.Problem, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := ReadAgentSettings(ctx, tree, nil, nodeselect.Fleet{Agents: json.RawMessage(`{"urlFile": "largest"}`)}); err == nil {
		t.Error("a canceled read has succeeded")
	}
}
