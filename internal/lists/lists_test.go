package lists

import (
	"slices"
	"strconv"
	"testing"
)

func TestMap_KeepsTheOrder(t *testing.T) {
	if got, want := Map([]int{2, 1}, strconv.Itoa), []string{"2", "1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Map([]int{}, strconv.Itoa); got != nil {
		t.Errorf("got %#v for no items, want nil", got)
	}
}

func TestAppendUnique_KeepsTheFirstOccurrence(t *testing.T) {
	var got []string
	for _, item := range []string{"b", "a", "b"} {
		got = AppendUnique(got, item)
	}
	if want := []string{"b", "a"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAbbreviate_CountsTheRest(t *testing.T) {
	tests := []struct {
		name  string
		limit int
		want  []string
	}{
		{name: "a list at the limit is complete", limit: 3, want: []string{"a", "b", "c"}},
		{name: "a longer list ends in a count", limit: 2, want: []string{"a", "b", "and 1 more"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			items := []string{"a", "b", "c"}
			if got := Abbreviate(items, test.limit, "and %d more"); !slices.Equal(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
			if items[2] != "c" {
				t.Errorf("the argument was modified: %q", items)
			}
		})
	}
}
