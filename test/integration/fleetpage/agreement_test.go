//go:build e2e

package fleetpage

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// shownNode is a node as a person reads it on the page, once he has clicked on it.
type shownNode struct {
	Kind  string            // of its cell
	Title string            // of its details
	Facts map[string]string // by their names
	Said  []string          // why it waits, and what is wrong with it
}

const readNode = `(() => {
  const cell = %s, text = (element) => element.innerText.trim();
  const quoted = (message) => [...message.childNodes].map((n) => (n.nodeName === 'CODE' ? '\x60' + n.textContent + '\x60' : n.textContent)).join('');
  cell.click();
  return { Kind: cell.dataset.kind, Title: text(document.querySelector('#node h2')), Said: [...document.querySelectorAll('#node > .message')].map(quoted),
    Facts: Object.fromEntries([...document.querySelectorAll('#node dt')].map((name) => [text(name), text(name.nextElementSibling)])) };
})()`

// readSummary returns the target commit and the headline without its count, which omits the nodes that have a problem.
const readSummary = `'commit ' + document.querySelector('#headline .faint code').innerText +
  document.querySelector('.headline').innerText.replace(/^\d+ of \d+ nodes up to date/, '')`

var updatedCount = regexp.MustCompile(`: \d+ of [\d,]+ nodes updated`)

// agrees waits until the page says the same of these nodes as the command does, column by column, and of the fleet. Both are asked again and again: they
// look at the cluster one after the other.
func (b *browser) agrees(t *testing.T, perch, kubeconfig string, names ...string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		printed := fleetStatus(t, perch, kubeconfig)
		var differences []string
		if headline := read[string](t, b, readSummary); ageless(headline) != ageless(updatedCount.ReplaceAllString(printed.summary, "")) {
			differences = append(differences, fmt.Sprintf("the page's headline is %q, the command's %q", headline, printed.summary))
		}
		for _, name := range names {
			differences = append(differences, printed.differs(name, read[shownNode](t, b, fmt.Sprintf(readNode, cell(name))))...)
		}
		if count := fmt.Sprintf("%d of %d nodes up to date", printed.countState("done"), len(printed.states)); !read[bool](t, b, says(".headline", count)) {
			differences = append(differences, "the page's headline lacks "+count)
		}
		if len(differences) == 0 {
			b.presses(t, kb.Escape)
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the page does not say what the command says:\n%s\n%s", strings.Join(differences, "\n"), printed.text)
		}
	}
}

// printedFleet is what perch fleet status prints.
type printedFleet struct {
	text, summary string
	rows          map[string]map[string]string // by node and column
	states        map[string]string
}

var columns = regexp.MustCompile(` {2,}`)

func fleetStatus(t *testing.T, perch, kubeconfig string) printedFleet {
	t.Helper()
	ask := func(format string) []byte {
		return []byte(testutil.In(t, "").Query(perch, "fleet", "status", "-o", format, "--kubeconfig", kubeconfig).Want(0))
	}
	text := string(ask("text"))
	p := printedFleet{text: oneLine(text), rows: map[string]map[string]string{}, states: map[string]string{}}
	_, summary, _ := strings.Cut(text, "Fleet:")
	summary, _, _ = strings.Cut(summary, "\n")
	p.summary = oneLine(summary)
	_, table, _ := strings.Cut(text, "\nGROUP ")
	lines := strings.Split("GROUP "+table, "\n")
	head := columns.Split(lines[0], -1)
	for _, line := range lines[1:] {
		if row := columns.Split(line, -1); len(row) == len(head) && !strings.HasPrefix(line, " ") {
			p.rows[row[1]] = map[string]string{}
			for i, column := range head {
				p.rows[row[1]][column] = row[i]
			}
		}
	}
	var report struct {
		Groups []struct {
			Nodes []struct {
				Name, State string
				Ready       bool
			}
		}
	}
	if err := json.Unmarshal(ask("json"), &report); err != nil {
		t.Fatal(err)
	}
	for _, group := range report.Groups {
		for _, node := range group.Nodes {
			if p.states[node.Name] = node.State; !node.Ready && node.State != "degraded" && node.State != "turn" {
				p.states[node.Name] = "gone"
			}
		}
	}
	return p
}

func (p printedFleet) countState(want string) (count int) {
	for _, state := range p.states {
		if state == want {
			count++
		}
	}
	return count
}

// differs compares each column with the page, which shows a time where the command has an age.
func (p printedFleet) differs(name string, shown shownNode) (differences []string) {
	row := p.rows[name]
	first := func(fact string) string {
		words := strings.Fields(shown.Facts[fact])
		if len(words) == 0 || words[0] == "none" {
			return "-"
		}
		return words[0]
	}
	slot, _, _ := strings.Cut(row["SLOT"], " ")
	for what, pair := range map[string][2]string{
		"NODE": {row["NODE"], shown.Title}, "GROUP": {row["GROUP"], first("Group")}, "READY": {row["READY"], first("Ready")}, "TARGET": {row["TARGET"], first("Target")},
		"RUNNING": {row["RUNNING"], first("Running")}, "OUTCOME": {row["OUTCOME"], first("Outcome")}, "SLOT": {slot, first("Rollout slot")}, "WAITING": {row["WAITING"], first("Waiting for")},
		"SINCE": {fmt.Sprint(row["SINCE"] != "-"), fmt.Sprint(strings.Contains(shown.Facts["Outcome"], " for "))}, "the state": {p.states[name], shown.Kind},
	} {
		if pair[0] != pair[1] || pair[0] == "" {
			differences = append(differences, fmt.Sprintf("node %s, %s: the command has %q, the page %q", name, what, pair[0], pair[1]))
		}
	}
	for _, said := range shown.Said {
		// The command prints the cause of a block only once, and the page in the panel of each node.
		// It also writes NODE in advice that nodes may share.
		isMissing := func(part string) bool {
			shared := strings.ReplaceAll(part, "`perch status "+name+" ", "`perch status NODE ")
			return !strings.Contains(p.text, part) && !strings.Contains(p.text, shared)
		}
		if slices.ContainsFunc(causeSeparator.Split(oneLine(said), 2), isMissing) {
			differences = append(differences, fmt.Sprintf("node %s: only the page says %q", name, said))
		}
	}
	return differences
}

var causeSeparator = regexp.MustCompile(`(Z|\. Reason): `)

var age = regexp.MustCompile(`\(for [0-9smhd]+\)`)

// ageless is a line without its ages: the page and the command are a second or two apart.
func ageless(line string) string { return age.ReplaceAllString(oneLine(line), "(for)") }

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
