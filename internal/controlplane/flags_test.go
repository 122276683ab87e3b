package controlplane

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestParseFlags_AcceptsEveryForm(t *testing.T) {
	for name, c := range map[string]struct{ line, want string }{
		"a value follows an equals sign":        {"etcd --a=b=c --d=", "a:b=c[1:2] d:[2:3]"},
		"a value is the next word":              {"--a b --c", "a:b[0:2] c:true[2:3]"},
		"a short flag is not a value":           {"--a=b -v=2 --c -name x", "a:b[0:1] v:2[1:2] c:true[2:3] name:x[3:5]"},
		"underscores count as hyphens":          {"--a_b=c_d", "a-b:c_d[0:1]"},
		"a dash or negative number is a value":  {"--path - --age -1s", "path:-[0:2] age:-1s[2:4]"},
		"a separator is neither flag nor value": {"tini -g -- etcd --a", "g:true[1:2] a:true[4:5]"},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, f := range ParseFlags(strings.Fields(c.line)) {
				got = append(got, fmt.Sprintf("%s:%s[%d:%d]", f.Name, f.Value, f.Start, f.End))
			}
			if strings.Join(got, " ") != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestRemoveFlags_RemovesSeparateValues(t *testing.T) {
	words := strings.Fields("etcd --a 1 --b 2 -a=3 --a")
	got := RemoveFlags(words, func(f Flag) bool { return f.Name == "a" })
	if want := strings.Fields("etcd --b 2"); !slices.Equal(got, want) || words[1] != "--a" {
		t.Errorf("got %q from %q, want %q", got, words, want)
	}
}

func TestParsePairs_KeepsTheLastValue(t *testing.T) {
	got := ParsePairs("a=1, b = 2,", "a=3=4,c")
	if want := map[string]string{"a": "3=4", "b": "2", "c": ""}; !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
