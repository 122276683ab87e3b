package shell

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/sanitize"
)

func TestJoin_IsReadBackByAShell(t *testing.T) {
	words := []string{
		"", "admin@prod", "arn:aws:eks:eu-west-1:1:cluster/a", "two words", "it's!", "~/a", "$HOME", "`id`", "*", "{a,b}", "a\nb",
		"\x1b[2J", "\xfc", "\u202e", "é",
	}
	command := Join(append([]string{"printf", "%s|"}, words...))
	bash := exec.CommandContext(t.Context(), "bash", "-c", command)
	bash.Env = []string{"LC_ALL=C.UTF-8"}
	output, err := bash.Output()
	if want := strings.Join(words, "|") + "|"; err != nil || string(output) != want {
		t.Errorf("%s prints %q, %v; want %q", command, output, err, want)
	}
	if sanitize.Text(command, len(command)) != command {
		t.Errorf("%q is not safe for a terminal", command)
	}
}
