package edit

import (
	"reflect"

	kjson "sigs.k8s.io/json"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// DecodeFields decodes a document as the kubelet does: keys are case-sensitive and integers are preserved.
func DecodeFields(data []byte) (fields map[string]any, err error) {
	if data, err = strictyaml.ConvertToJSON(data); err == nil {
		err = kjson.UnmarshalCaseSensitivePreserveInts(data, &fields)
	}
	return fields, err
}

// ComputeLCSLengths returns a table whose entry [i][j] is the length of the longest common subsequence of a[i:] and b[j:].
func ComputeLCSLengths(a, b []any) [][]int {
	lengths := make([][]int, len(a)+1)
	for i := range lengths {
		lengths[i] = make([]int, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if reflect.DeepEqual(a[i], b[j]) {
				lengths[i][j] = lengths[i+1][j+1] + 1
			} else {
				lengths[i][j] = max(lengths[i+1][j], lengths[i][j+1])
			}
		}
	}
	return lengths
}
