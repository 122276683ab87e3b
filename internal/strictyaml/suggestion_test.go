package strictyaml

import (
	"reflect"
	"testing"
)

func TestSuggestField_BreaksTiesDeterministically(t *testing.T) {
	type fields struct {
		Node  string `json:"node"`
		Stage string `json:"stage"`
		State string `json:"state"`
	}
	// All fields are two edits away, which is too far for a name as short as "node".
	for range 100 {
		if got := suggestField("soae", reflect.TypeFor[fields]()); got != "stage" {
			t.Fatalf("suggestField() = %q, want %q", got, "stage")
		}
	}
}
