package parity

import (
	"fmt"
	"maps"
	"path"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/volume/secret"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render/configmap"
)

// What the kubelet makes of a Secret's volume, but for how it writes that, which is as for ConfigMaps.
func TestASecretHasTheFilesThatTheKubeletMakesOfIt(t *testing.T) {
	data := map[string][]byte{"password": []byte("hunter2\n"), "empty": {}, "binary": {0, 255}}
	for name, volume := range map[string]string{
		"all":             "{secretName: s}",
		"a mode":          "{secretName: s, defaultMode: 0400}",
		"items":           "{secretName: s, defaultMode: 0400, items: [{key: password, path: ./a/b, mode: 0440}, {key: binary, path: c}]}",
		"an optional key": "{secretName: s, optional: true, items: [{key: none, path: a}, {key: empty, path: b}]}",
	} {
		text := []byte("metadata: {name: p, namespace: kube-system}\nspec: {containers: [{name: c}], volumes: [{name: v, secret: " + volume + "}]}\n")
		var doc map[string]any
		pod := new(corev1.Pod)
		for _, into := range []any{&doc, pod} {
			if err := yaml.Unmarshal(text, into); err != nil {
				t.Fatal(err)
			}
		}
		folders, err := configmap.Apply(doc, pod, configMaps{"s": {BinaryData: data}})
		if err != nil || len(folders) != 1 {
			t.Fatalf("%s: %v, %v", name, folders, err)
		}
		got, want := map[string]string{}, map[string]string{}
		for _, file := range folders[0].Files {
			got[file.Path] = fmt.Sprintf("%#o %q", file.Mode, file.Data)
		}
		legacyscheme.Scheme.Default(pod)
		source := pod.Spec.Volumes[0].Secret
		payload, err := secret.MakePayload(source.Items, &corev1.Secret{Data: data}, source.DefaultMode, nil, source.Optional != nil && *source.Optional)
		if err != nil {
			t.Fatal(err)
		}
		for file, projection := range payload {
			want[path.Clean(file)] = fmt.Sprintf("%#o %q", projection.Mode, projection.Data)
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s: perch makes %v, the kubelet %v", name, got, want)
		}
	}
}
