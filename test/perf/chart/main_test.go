package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestChart_ShowsTitlesAndRestartsAsText(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"run.csv": "0.5,0.02,false,a\n1.5,9,true,a\n", "run.restarts.csv": "0.0,1.0,<cp-1>\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	if err := run([]string{"A & B", "<panel>=" + filepath.Join(dir, "run.csv")}, &out); err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(out.String()), &svg); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"A & B", "<panel>", "<cp-1>"} {
		if !slices.Contains(svg.Texts, want) {
			t.Errorf("the chart lacks the text %q: %q", want, svg.Texts)
		}
	}
}
