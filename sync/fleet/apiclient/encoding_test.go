package apiclient

import (
	"encoding/json"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// A list is read in the form in which it comes: an API server sends the binary one.
func TestListsAreReadInBothForms(t *testing.T) {
	list := corev1.NodeList{ListMeta: metav1.ListMeta{Continue: "more"}, Items: []corev1.Node{{ObjectMeta: metav1.ObjectMeta{Name: "a"}}}}
	raw, err := list.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	envelope := runtime.Unknown{Raw: raw}
	enveloped, err := envelope.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	asJSON, err := json.Marshal(list)
	if err != nil {
		t.Fatal(err)
	}
	whole := append([]byte("k8s\x00"), enveloped...)
	for name, data := range map[string][]byte{"binary": whole, "JSON": asJSON} {
		var read corev1.NodeList
		if err := decodeResponse(data, &read); err != nil || read.Continue != "more" || len(read.Items) != 1 || read.Items[0].Name != "a" {
			t.Errorf("%s: %v %v", name, read, err)
		}
	}
	for _, data := range [][]byte{whole[:len(whole)-3], whole[:6], []byte("k8s"), {}} {
		if err := decodeResponse(data, &corev1.NodeList{}); err == nil {
			t.Errorf("%q was read", data)
		}
	}
	if err := decodeResponse(whole, &struct{}{}); err == nil {
		t.Error("what has no binary form was read from it")
	}
}
