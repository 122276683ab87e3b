package etcd

import (
	"testing"

	"k8s.io/apimachinery/pkg/util/version"
)

// Users copy overrides into their fleet files, so these texts, first released in 2796997, must never change.
func TestObjection_ReleasedIdentifiers(t *testing.T) {
	for _, tt := range []struct{ of, members, next string }{
		{"2 members", "a:3.7 b:3.7", "3.7.3"},
		{"alarm NOSPACE", "a:3.7:1:alarm:NOSPACE", "3.7.3"},
		{"members older than 3.5.26", "a:3.5.21", "3.6.16"},
		{"members older than 3.6.11", "a:3.6.10", "3.7.3"},
	} {
		t.Run(tt.of, func(t *testing.T) {
			got := members(tt.members).checkRestart(version.MustParseGeneric(tt.next))
			if len(got) != 1 || got[0].Rule.Alias != "EtcdQuorum" || got[0].Of != tt.of {
				t.Errorf("got %q, want one objection {guard: EtcdQuorum, of: %q}", got, tt.of)
			}
		})
	}
}
