package configmap

import (
	"slices"
	"strings"
	"testing"
)

func TestApply_KeepsEntriesInsideTheVolume(t *testing.T) {
	for name, test := range map[string]struct{ mounts, items, want string }{
		"relative mount paths": {`{name: v, mountPath: ".."}, {name: w, mountPath: "../../../x"}`, "", `volumeMounts[0].mountPath: another volume is mounted at "../../../x", which is outside volume "v"`},
		"the parent directory": {`{name: v, mountPath: ".."}, {name: w, mountPath: "../.."}`, "", "is outside volume"},
		"a subPath":            {`{name: v, mountPath: /v, subPath: ../..}, {name: w, mountPath: /v/x}`, "", "volumeMounts[0].subPath"},
		"an absolute subPath":  {`{name: v, mountPath: /v, subPath: /etc}, {name: w, mountPath: /v/x}`, "", "volumeMounts[0].subPath"},
		"an item":              {`{name: v, mountPath: /v}`, "{key: LAST, path: a/../../x}", `items[0]: path "a/../../x" must name a file inside the volume`},
		"an item without name": {`{name: v, mountPath: /v}`, "{key: LAST, path: ./}", "must name a file inside the volume"},
		"a long name":          {`{name: v, mountPath: /v}, {name: w, mountPath: /v/` + strings.Repeat("x", 256) + `}`, "", "exceeds the file system's path length limit"},
	} {
		t.Run(name, func(t *testing.T) {
			_, entries, err := apply(t, "  containers: [{name: c, volumeMounts: ["+test.mounts+"]}]\n"+
				"  volumes: [{name: v, configMap: {name: extra, items: ["+test.items+"]}}, {name: w, emptyDir: {}}]\n")
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want %s", err, test.want)
			}
			if strings.Contains(entries, "..") || strings.Contains(entries, " /") {
				t.Errorf("the volume has the entries\n%s", entries)
			}
		})
	}
	t.Run("dots that stay inside are resolved", func(t *testing.T) {
		_, entries, err := apply(t, "  containers: [{name: c, volumeMounts: [{name: v, mountPath: /a/../v}, {name: w, mountPath: /v/b/../..x}]}]\n"+
			"  volumes: [{name: v, configMap: {name: none, optional: true}}, {name: w, emptyDir: {}}]\n")
		if err != nil || entries != "0 ..x/\n" {
			t.Errorf("got %q, %v", entries, err)
		}
	})
}

func TestFolder_IgnoresStoredMountPointsOutsideOfIt(t *testing.T) {
	stored := Folder{MountPoints: []string{"..", "../../x", "a/b"}}
	loaded, err := Decode(stored.Digest(), stored.Encode())
	if err != nil {
		t.Fatal(err)
	}
	if got := loaded.Directories(); !slices.Equal(got, []string{"a", "a/b"}) {
		t.Errorf("the directories are %q", got)
	}
}
