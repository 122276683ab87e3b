package gitsrc_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// gitFindsNow reports of commits with these messages whether the trailer has the value "now" to git log.
func gitFindsNow(t *testing.T, messages []string) []bool {
	t.Helper()
	r := gittest.New(t)
	var all strings.Builder
	for i, message := range messages {
		fmt.Fprintf(&all, "commit refs/heads/main\ncommitter A <a@example.com> %d +0000\ndata %d\n%s\n", i, len(message), message)
	}
	r.GitWithInput(all.String(), "fast-import", "--quiet")
	said := r.Git("log", "--reverse", "--topo-order", "--format=%ct %(trailers:key=priority,valueonly=true,unfold=true,separator=%x01)%x00")
	found := make([]bool, len(messages))
	for i, record := range strings.Split(strings.TrimSuffix(said, "\x00"), "\x00") {
		number, values, _ := strings.Cut(strings.TrimPrefix(record, "\n"), " ")
		if number != fmt.Sprint(i) {
			t.Fatalf("git log says %q about commit %d", record, i)
		}
		for _, value := range strings.Split(values, "\x01") {
			found[i] = found[i] || strings.EqualFold(strings.TrimSpace(value), "now")
		}
	}
	return found
}

// gitParsesNow reports the same of one message, as git interpret-trailers sees it.
func gitParsesNow(r *gittest.Repo, message string) bool {
	for line := range strings.Lines(r.GitWithInput(message, "interpret-trailers", "--parse", "--no-divider")) {
		if key, value, _ := strings.Cut(line, ":"); strings.EqualFold(key, "priority") && strings.EqualFold(strings.TrimSpace(value), "now") {
			return true
		}
	}
	return false
}

func TestACommitIsUrgentIfItsTrailerSaysSo(t *testing.T) {
	const title, signedOff, seven = "Mend the API server\n\n", "Signed-off-by: Ada <ada@example.com>\n", " a\n a\n a\n a\n a\n a\n a\n"
	cases := map[string]struct {
		message string
		want    bool
	}{
		"the trailer":                   {title + "Priority: now\n", true},
		"after a text":                  {title + "It does not start.\n\nPriority: now\n", true},
		"among others":                  {title + "Why.\n\nReviewed-by: Ada <ada@example.com>\nPriority: now\nSigned-off-by: Ada <ada@example.com>\n", true},
		"in other letters":              {title + "PRIORITY: Now\n", true},
		"blanks about it":               {title + "Priority :\t now \t\n", true},
		"no blank":                      {title + "Priority:now\n", true},
		"no newline at the end":         {title + "Priority: now", true},
		"CRLF":                          {"Mend\r\n\r\nWhy.\r\n\r\nPriority: now\r\n", true},
		"blank lines after it":          {title + "Priority: now\n\n \n\t\n", true},
		"on the next line":              {title + "Priority:\n now\n", true},
		"twice, and once it is meant":   {title + "Priority: later\nPriority: now\n", true},
		"comments about it":             {title + "# a\nPriority: now\n# b\n", true},
		"a few words beside a sign-off": {title + "Priority: now\nand some words\nSigned-off-by: Ada <ada@example.com>\n", true},
		"cherry-picked":                 {title + "Priority: now\n(cherry picked from commit 0123456789abcdef0123456789abcdef01234567)\n", true},
		"after a divider":               {title + "---\n\nPriority: now\n", true},
		"above scissors":                {title + "Priority: now\n# ------------------------ >8 ------------------------\ndiff\n", true},

		"nothing":                                  {"", false},
		"a title only":                             {"Mend the API server\n", false},
		"as the title":                             {"Priority: now\n", false},
		"right under the title":                    {"Mend the API server\nPriority: now\n", false},
		"blank lines, then as the title":           {"\n\nPriority: now\n", false},
		"in the text":                              {title + "Priority: now\n\nThat is what the last commit should have said.\n", false},
		"in a paragraph before the last":           {title + "Priority: now\n\nSigned-off-by: Ada <ada@example.com>\n", false},
		"with words in the paragraph":              {title + "Somebody wrote\nPriority: now\n", false},
		"with words after it":                      {title + "Priority: now\nwas what somebody wrote\n", false},
		"too many words beside a sign-off":         {title + "a\nb\nc\nd\ne\nf\ng\nPriority: now\nSigned-off-by: Ada <ada@example.com>\n", false},
		"too many lines that go on with words":     {title + "Priority: now\n" + signedOff + "words\n" + seven, false},
		"too many lines that go on with nothing":   {title + seven + "Priority: now\n" + signedOff, false},
		"too many lines that go on with a comment": {title + "Priority: now\n" + signedOff + "# a\n" + seven, false},
		"another value":                            {title + "Priority: nowhere\n", false},
		"a value that goes on":                     {title + "Priority: now\n or never\n", false},
		"a value with more":                        {title + "Priority: now, please\n", false},
		"no value":                                 {title + "Priority:\n", false},
		"another key":                              {title + "No-Priority: now\n", false},
		"a key of two words":                       {title + "My Priority: now\n", false},
		"an indented line":                         {title + "  Priority: now\n", false},
		"the value of another":                     {title + "Note: as in\n Priority: now\n", false},
		"quoted":                                   {title + "> Priority: now\n", false},
		"a comment":                                {title + "# Priority: now\n", false},
		"another separator":                        {title + "Priority= now\n", false},
		"a colon that only looks like one":         {title + "Priority： now\n", false},
		"letters that only look like them":         {title + "Рriority: now\n", false},
		"letters that fold to them":                {title + "Priority: now\u200b\n", false},
		"below scissors":                           {title + "# ------------------------ >8 ------------------------\n\nPriority: now\n", false},
		"binary":                                   {title + "\xff\xfe\x01\x02\n\n\x80Priority: now\n", false},
	}
	var names, messages []string
	for name, tt := range cases {
		names, messages = append(names, name), append(messages, tt.message)
	}
	r := gittest.New(t)
	for i, git := range gitFindsNow(t, messages) {
		t.Run(names[i], func(t *testing.T) {
			want := cases[names[i]].want
			if got := gitsrc.Urgent(messages[i]); got != want {
				t.Errorf("it is %v, want %v", got, want)
			}
			if parsed := gitParsesNow(r, messages[i]); (git != want || parsed != want) && !strings.HasPrefix(messages[i], "\n") { // git leaves those lines out
				t.Errorf("to git log it is %v and to git interpret-trailers %v, want %v", git, parsed, want)
			}
		})
	}
}

// What git cannot be asked, since it ends a message at a NUL byte or has no bound.
func TestOddMessagesAreNotUrgent(t *testing.T) {
	const end = "\n\nPriority: now\n"
	for message, want := range map[string]bool{
		"a" + end: true, "a\x00" + end: false, "a" + end + "\x00more": true, "a\n\nPriority: now\x00x": true,
		strings.Repeat("a", gitsrc.MaxTrailers-len(end)) + end:   true,
		strings.Repeat("a", gitsrc.MaxTrailers-len(end)+1) + end: false,
		"a" + strings.Repeat("\nPriority: now", 1<<16):           false,
		"a\n\n" + strings.Repeat("\n", 1<<20):                    false,
	} {
		began := time.Now()
		if got := gitsrc.Urgent(message); got != want || time.Since(began) > 2*time.Minute {
			t.Errorf("%.60q… of %d bytes: %v in %s", message, len(message), got, time.Since(began))
		}
	}
}

// messagesMadeOf puts lines together by chance, so that many come near to a block of trailers.
func messagesMadeOf(r *rand.Rand) string {
	lines := []string{"", "", "", " ", "\t", "\r", "Title", "Priority: now", "Priority: now", "priority :\tNOW\r", "Priority:", " now", "\tnow", "Priority: later", "Signed-off-by: Ada <a@example.com>",
		"(cherry picked from commit 01)", "words and words", "words: and words", "two words: now", "# a comment", "#", "---", "--- a", ": now", "-: now", "Priority=now", "\x0bPriority: now", "é: now", "Conflicts:", "\tfile"}
	var b strings.Builder
	for range r.IntN(12) {
		b.WriteString(lines[r.IntN(len(lines))] + "\n")
	}
	return strings.TrimSuffix(b.String(), strings.Repeat("\n", r.IntN(2)))
}

// The reader of trailers agrees with git log about commits made by chance.
func TestTrailersAreThoseOfGitLog(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	messages := make([]string, 3000)
	for i := range messages {
		messages[i] = messagesMadeOf(chance)
	}
	urgent := 0
	for i, want := range gitFindsNow(t, messages) {
		if want {
			urgent++
		}
		if got := gitsrc.Urgent(messages[i]); got != want {
			t.Errorf("%q is urgent: %v; to git log: %v", messages[i], got, want)
		}
	}
	if urgent < len(messages)/20 {
		t.Errorf("only %d of %d are urgent: too few to tell", urgent, len(messages))
	}
}

// A tag is made for a version, and its message is not read: what is urgent is the change.
func TestTheCommitsOwnMessageSaysThatItIsUrgent(t *testing.T) {
	r := gittest.New(t)
	r.Commit("a", "1")
	r.Git("tag", "-a", "-m", "Version 1\n\nPriority: now", "v1.0.0")
	r.Git("commit", "-q", "--allow-empty", "-m", "Mend\n\nPriority: now")
	r.Git("tag", "-a", "-m", "Version 1.1", "v1.1.0")
	r.Git("checkout", "-q", "-b", "merged", "HEAD~")
	r.Git("commit", "-q", "--allow-empty", "-m", "Another")
	r.Git("merge", "-q", "--no-ff", "-m", "Merge what is urgent", "main")
	for name, tt := range map[string]struct {
		follow func(*gitsrc.Config)
		want   bool
	}{
		"a branch":                        {func(c *gitsrc.Config) { c.Ref = "main" }, true},
		"a merge of an urgent commit":     {func(c *gitsrc.Config) { c.Ref = "merged" }, false},
		"a tag of an urgent commit":       {func(c *gitsrc.Config) { c.Ref, c.Tag = "", "v1.1.0" }, true},
		"an urgent tag of another commit": {func(c *gitsrc.Config) { c.Ref, c.Tag = "", "v1.0.0" }, false},
		"the highest version":             {func(c *gitsrc.Config) { c.Ref, c.Semver = "", ">=1" }, true},
	} {
		t.Run(name, func(t *testing.T) {
			from, _ := source(t, r.Dir, tt.follow)
			if got := fetch(t, from); got.Urgent != tt.want {
				t.Errorf("%s %q is urgent: %v", got, got.Subject, got.Urgent)
			}
		})
	}
}
