package fleet

import "testing"

func TestParseEtcdRank(t *testing.T) {
	for name, test := range map[string]struct {
		annotation string
		want       int
	}{
		"a rank for the desired commit applies":     {`{"rank":2,"commit":"new"}`, 2},
		"a rank for another commit is ignored":      {`{"rank":2,"commit":"old"}`, 0},
		"a node without the annotation has no rank": {"", 0},
	} {
		t.Run(name, func(t *testing.T) {
			if got := parseEtcdRank(map[string]string{AnnotationEtcdRank: test.annotation, AnnotationDesired: "new"}); got != test.want {
				t.Errorf("rank = %d, want %d", got, test.want)
			}
		})
	}
}
