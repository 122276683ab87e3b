package review

import (
	"maps"
	"strings"
	"testing"
	"testing/fstest"
)

func TestFindClusters_PairsMovedClusters(t *testing.T) {
	// newEtcd returns a Pod whose size is mostly that of a comment.
	newEtcd := func(version, comment string) string {
		return newPod("etcd", version) + strings.Repeat("# "+comment+"\n", 100)
	}
	east, west, downgraded := newEtcd("3.7.3", "east"), newEtcd("3.7.3", "west"), newEtcd("3.6.16", "east")
	for name, c := range map[string]struct{ before, after, want map[string]string }{
		"equal clusters keep their names": {
			map[string]string{"old/a": east, "old/b": east}, map[string]string{"new/a": downgraded, "new/b": east}, map[string]string{"new/a": "old/a", "new/b": "old/b"}},
		"renamed clusters are told by their files": {
			map[string]string{"a": east, "b": west}, map[string]string{"x": west, "y": downgraded}, map[string]string{"x": "b", "y": "a"}},
		"one moves while another is added": {
			map[string]string{"a": east}, map[string]string{"x": west, "y": downgraded}, map[string]string{"x": "x", "y": "a"}},
		"a new cluster does not continue a removed one": {
			map[string]string{"a": east}, map[string]string{"x": west}, map[string]string{"x": "x"}},
	} {
		t.Run(name, func(t *testing.T) {
			open := func(pods map[string]string) Revision {
				files := fstest.MapFS{}
				for dir, pod := range pods {
					addCluster(files, dir, pod)
				}
				return Revision{repository: files}.InCluster("")
			}
			clusters, _, err := FindClusters(t.Context(), new(open(c.before)), open(c.after))
			got := map[string]string{}
			for _, cluster := range clusters {
				got[cluster.After.Dir()] = cluster.Before.Dir()
			}
			if err != nil || !maps.Equal(got, c.want) {
				t.Errorf("origins = %v (%v), want %v", got, err, c.want)
			}
		})
	}
}

func TestFindClusters_TellsClustersByTheirNodes(t *testing.T) {
	const anyNode = "overlays: [{path: cp-1, nodeSelector: {}}]\n"
	for name, c := range map[string]struct{ before, after, wantOrigin string }{
		"other names in the overlays": {"overlays: [{path: cp-1, nodeNames: [a-1]}]", "overlays: [{path: cp-1, nodeNames: [b-1]}]", "new"},
		"other listed nodes":          {anyNode + "nodes: [{name: a-1}]", anyNode + "nodes: [{name: b-1}]", "new"},
		"other addresses":             {anyNode + "nodes: [{name: a-1, vars: {ip: 192.0.2.1}}]", anyNode + "nodes: [{name: a-1, vars: {ip: 192.0.2.2}}]", "new"},
		"one node stays":              {anyNode + "nodes: [{name: a-1, vars: {ip: 192.0.2.1}}]", anyNode + "nodes: [{name: a-1, vars: {ip: 192.0.2.1}}, {name: b-1}]", "old"},
		"a pattern may match":         {"overlays: [{path: cp-1, nodeNames: [a-1]}]", "overlays: [{path: cp-1, nodeNames: ['*-1']}]", "old"},
	} {
		t.Run(name, func(t *testing.T) {
			open := func(dir, fleet string) Revision {
				files := addCluster(fstest.MapFS{}, dir, newPod("etcd", "3.7.3")+strings.Repeat("# The same.\n", 100))
				files[dir+"/perch.yaml"].Data = []byte("apiVersion: perch/v1alpha1\nkind: Fleet\n" + fleet + "\n")
				return Revision{repository: files}.InCluster("")
			}
			clusters, _, err := FindClusters(t.Context(), new(open("old", c.before)), open("new", c.after))
			if err != nil || clusters[0].Before.Dir() != c.wantOrigin {
				t.Errorf("FindClusters = %+v, %v; want the origin %s", clusters, err, c.wantOrigin)
			}
		})
	}
}
