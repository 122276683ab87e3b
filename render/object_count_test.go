package render

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestOverlays_CountsObjectsBeforeTheBuild(t *testing.T) {
	const podFormat = "{apiVersion: v1, kind: Pod, metadata: {name: p%d, namespace: a}, spec: {containers: [{name: c, image: i}]}}"
	const deletion = "{$patch: delete, apiVersion: v1, kind: Pod, metadata: {name: p1, namespace: a}}"
	const localConfig = `[{op: add, path: /metadata/annotations/config.kubernetes.io~1local-config, value: "true"}]`
	repeat := func(format string, count int) (text string) {
		for i := range count {
			text += fmt.Sprintf(format, i)
		}
		return text
	}
	pods := func(count int) string { return repeat("---\n"+podFormat+"\n", count) }
	for name, c := range map[string]struct{ resources, fields, want string }{
		"at the limit":    {pods(3), "", ""},
		"above the limit": {pods(4), "", "renders at least 4 objects, exceeding the limit of 3"},
		"a list":          {"{apiVersion: v1, kind: List, items: [" + repeat(podFormat+",", 4) + "]}", "", "at least 4 objects"},
		"an empty list":   {pods(3) + "---\n{apiVersion: v1, kind: List, items: []}", "", ""},
		"generators":      {pods(1), "configMapGenerator: [" + repeat("{name: c%d},", 3) + "]", "at least 4 objects"},
		"a deleted Pod":   {pods(4), "patches: [{patch: '" + deletion + "'}]", ""},
		"too few deleted": {pods(5), "patches: [{patch: '" + deletion + "'}]", "at least 4 objects"},
		"a deleted range": {pods(6), "patches: [{target: {name: 'p[1-4]'}, patch: '" + deletion + "'}]", ""},
		"a local Pod":     {pods(4), "patches: [{target: {name: p1}, patch: '" + localConfig + "'}]", ""},
		"no Pod deleted":  {pods(4), "patches: [{target: {name: none}, patch: '" + deletion + "'}]", "renders 4 objects"},
	} {
		t.Run(name, func(t *testing.T) {
			tree := fstest.MapFS{
				"o/kustomization.yaml": {Data: []byte("resources: [pods.yaml]\n" + c.fields)},
				"o/pods.yaml":          {Data: []byte(c.resources)},
			}
			r := renderer{limits: defaultLimits, run: runKustomize}
			r.limits.maxObjects = 3
			_, err := r.renderOverlays(t.Context(), tree, []string{"o"}, "cp-1")
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
