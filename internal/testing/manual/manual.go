// Package manual reads the documentation for the tests that follow it. Pages are named by their path in the repository.
package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

var (
	blockPattern   = regexp.MustCompile("(?ms)^( *)```(\\w*)(\n.*?)^ *```$")
	headingPattern = regexp.MustCompile(`(?m)^(#+) (.*)\n`)
)

// Blocks returns the code blocks of one language in a section, which must be listed in neededBlocks.
func Blocks(t testing.TB, page, heading, language string) []string {
	t.Helper()
	blocks := FindBlocks(Section(t, page, heading), language)
	if want, isListed := neededBlocks[page][heading][language]; !isListed || len(blocks) != want {
		t.Fatalf("%s has %d %s blocks below %q, but manual.neededBlocks lists %d; update the tests that read them, and that list", page, len(blocks), language, heading, want)
	}
	return blocks
}

// Read returns a file of the repository.
func Read(t testing.TB, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(testutil.FindRoot(), page)) //nolint:gosec // The test names the file.
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Section returns the text below a heading of any level, including its subsections.
func Section(t testing.TB, page, heading string) string {
	t.Helper()
	text := Read(t, page)
	prose := BlankBlocks(text)
	start, level := 0, 0
	for _, match := range headingPattern.FindAllStringSubmatchIndex(prose, -1) {
		switch depth := match[3] - match[2]; {
		case depth <= level:
			return text[start:match[0]]
		case level == 0 && prose[match[4]:match[5]] == heading:
			start, level = match[1], depth
		}
	}
	if level == 0 {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	return text[start:]
}

// FindBlocks returns the code blocks of one language in Markdown, without the indentation of a list.
func FindBlocks(text, language string) (blocks []string) {
	for _, match := range blockPattern.FindAllStringSubmatch(text, -1) {
		if match[2] == language {
			blocks = append(blocks, strings.ReplaceAll(match[3], "\n"+match[1], "\n")[1:])
		}
	}
	return blocks
}

// BlankBlocks overwrites the code blocks in Markdown with spaces.
func BlankBlocks(text string) string {
	return blockPattern.ReplaceAllStringFunc(text, func(block string) string { return strings.Repeat(" ", len(block)) })
}

// SplitConsole returns the commands of a console block, and the parts of its output between line ends and ellipses.
func SplitConsole(block string) (commands, excerpts []string) {
	for line := range strings.Lines(strings.ReplaceAll(block, "\\\n", "")) {
		if command, isCommand := strings.CutPrefix(line, "$ "); isCommand {
			commands = append(commands, strings.TrimSpace(command))
		} else {
			excerpts = append(excerpts, strings.Split(line, "…")...)
		}
	}
	return commands, excerpts
}
