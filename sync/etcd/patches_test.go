package etcd

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/version"
)

func TestAllMembersAreMadeForTheNextMinorBeforeOneGoesThere(t *testing.T) {
	for name, tt := range map[string]struct{ members, next, of, says string }{
		"all are good":                            {"a:3.5.32 b:3.5.26 c:3.5.32", "3.6.5", "", ""},
		"another is too old":                      {"a:3.5.32 b:3.5.21 c:3.5.32", "3.6.5", "members older than 3.5.26", "upgrading to etcd 3.6 requires all members to run 3.5.26 or later, but member b runs 3.5.21; upgrade all members to 3.5.32 or later"},
		"two are, this one among them":            {"a:3.6.6 b:3.6.10 c:3.6.11", "3.7.0", "members older than 3.6.11", "member a runs 3.6.6, member b runs 3.6.10; upgrade all members to 3.6.11 or later"},
		"a vendor's":                              {"a:3.5.32 b:3.5.21-k3s1 c:3.5.32", "3.6.5", "members older than 3.5.26", "member b runs 3.5.21;"},
		"one has gone there already":              {"a:3.5.32 b:3.6.5 c:3.5.21", "3.6.5", "members older than 3.5.26", "but member c runs 3.5.21;"},
		"another patch changes no minor":          {"a:3.5.21 b:3.5.21 c:3.5.21", "3.5.32", "", ""},
		"this one has gone there already":         {"a:3.6.5 b:3.5.21 c:3.5.21", "3.6.16", "", ""},
		"on its way back":                         {"a:3.6.5 b:3.5.21 c:3.5.21", "3.5.21", "", ""},
		"the next one's version is not known":     {"a:3.5.21 b:3.5.21 c:3.5.21", "", "", ""},
		"a tag without a patch says which minor":  {"a:3.5.21", "3.6", "members older than 3.5.26", "member a runs 3.5.21"},
		"a member that does not say what it runs": {"a:3.5.32 b:unknown.x.x c:3.5.32", "3.6.5", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var next *version.Version
			if tt.next != "" {
				next = version.MustParseGeneric(tt.next)
			}
			got := members(tt.members).checkRestart(next)
			if tt.of == "" {
				if len(got) > 0 {
					t.Errorf("got %q", got)
				}
				return
			}
			if len(got) != 1 || got[0].Of != tt.of || !strings.Contains(got[0].Reason, tt.says) {
				t.Errorf("got %q", got)
			}
		})
	}
}

// One whose version cannot be had is one that does not answer, and no override lets that pass.
func TestAMemberThatDoesNotAnswerKeepsTheOthersFromTheNextMinor(t *testing.T) {
	got := members("a:3.5.32 b:silent c:3.5.32").checkRestart(version.MustParseGeneric("3.6.5"))
	if len(got) == 0 || got[0].Of != "" || !strings.Contains(got[0].Reason, "member b is not healthy") {
		t.Errorf("got %q", got)
	}
}
