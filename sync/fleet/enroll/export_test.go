package enroll

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// decodeStream returns the objects of a YAML stream by kind, namespace and name.
func decodeStream(t *testing.T, stream []byte) map[ObjectChange]map[string]any {
	t.Helper()
	objects := map[ObjectChange]map[string]any{}
	for document := range bytes.SplitSeq(stream, []byte("---\n")) {
		var object map[string]any
		if err := yaml.Unmarshal(document, &object); err != nil {
			t.Fatal(err)
		}
		if metadata, ok := object["metadata"].(map[string]any); ok {
			namespace, _ := metadata["namespace"].(string)
			objects[ObjectChange{Kind: object["kind"].(string), Namespace: namespace, Name: metadata["name"].(string)}] = object
		}
	}
	return objects
}

func TestExportSharedObjects_MatchesTheKustomization(t *testing.T) {
	resources, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), "../../../examples/cluster")
	if err != nil {
		t.Fatal(err)
	}
	want, err := resources.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	got, err := ExportSharedObjects(apiclient.DefaultNamespace)
	if err != nil {
		t.Fatal(err)
	}
	if objects := decodeStream(t, got); len(objects) != resources.Size() || !reflect.DeepEqual(objects, decodeStream(t, want)) {
		t.Errorf("exported objects:\n%s\nwant:\n%s", got, want)
	}
}

func TestExportSharedObjects_ReplacesTheNamespace(t *testing.T) {
	// YAML would read this name as a number unless it is quoted.
	stream, err := ExportSharedObjects("123")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(stream), apiclient.DefaultNamespace) || !strings.Contains(string(stream), `kubernetes.io/metadata.name: "123"`) {
		t.Errorf("the namespace was not replaced everywhere:\n%s", stream)
	}
	for _, namespace := range []string{"kube-system", "default", "Fleet", "a: b"} {
		if _, err := ExportSharedObjects(namespace); err == nil {
			t.Errorf("namespace %q was accepted", namespace)
		}
	}
}
