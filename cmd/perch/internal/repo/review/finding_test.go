package review

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestTheSameFindingOfManyNodesIsOne(t *testing.T) {
	var fs findingSet
	for i := range 37 {
		node := fmt.Sprintf("cp-%d", i+1)
		fs.addError(node, render.Problems{
			{Overlay: "a", File: "base/p.yaml", Line: 3, Pod: "n/p", Field: "spec", Message: "is meant for another node than " + node},
			{Overlay: "b", File: "base/p.yaml", Line: 3, Pod: "n/p", Field: "spec", Message: "is meant for another node than " + node},
		})
	}
	fs.addError("cp-1", render.Problems{{Overlay: "a", File: "base/p.yaml", Line: 4, Pod: "n/p", Field: "spec", Message: "is meant for another node than cp-1"}})
	fs.addError("cp-2", errors.New("rendering took too long"))
	list := fs.list()
	if len(list) != 3 || len(list[0].Nodes) != 37 || !reflect.DeepEqual(list[0].Overlays, []string{"a", "b"}) || !reflect.DeepEqual(list[1].Nodes, []string{"cp-1"}) {
		t.Fatalf("%+v", list)
	}
	if !reflect.DeepEqual(list[1].Overlays, []string{"a"}) || !reflect.DeepEqual(list[2].Nodes, []string{"cp-2"}) || list[2].Overlays != nil {
		t.Errorf("%+v", list)
	}
}
