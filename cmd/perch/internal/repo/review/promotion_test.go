package review

import (
	"testing"
	"testing/fstest"
)

// addCluster adds a cluster with one node for each Pod.
func addCluster(files fstest.MapFS, dir string, pods ...string) fstest.MapFS {
	overlays, nodes := "", ""
	for i, pod := range pods {
		name := "cp-" + string(rune('1'+i))
		overlays += "- {path: " + name + ", nodeNames: [" + name + "]}\n"
		nodes += "- name: " + name + "\n"
		files[dir+"/"+name+"/kustomization.yaml"] = &fstest.MapFile{Data: []byte("resources: [pod.yaml]\n")}
		files[dir+"/"+name+"/pod.yaml"] = &fstest.MapFile{Data: []byte(pod)}
	}
	files[dir+"/perch.yaml"] = &fstest.MapFile{Data: []byte("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n" + overlays + "nodes:\n" + nodes)}
	return files
}

func TestEngine_FindsUntestedVersions(t *testing.T) {
	server := func(version string, flags ...string) string { return newPod("kube-apiserver", version, flags...) }
	old, final, emulating := server("v1.34.3"), server("v1.35.1"), server("v1.35.1", "--emulated-version=1.34")
	for name, c := range map[string]struct {
		staging, before, after []string
		want                   string
	}{
		"staging has reverted the upgrade":     {[]string{old}, []string{old}, []string{emulating}, "kube-apiserver would rise to 1.35.1, but staging runs 1.34.3"},
		"staging still emulates":               {[]string{emulating}, []string{emulating}, []string{final}, "the emulated version of kube-apiserver would rise to 1.35"},
		"one node of staging lags":             {[]string{final, old}, []string{old}, []string{emulating}, "would rise"},
		"staging has an older patch release":   {[]string{old}, []string{old}, []string{server("v1.34.4")}, "would rise to 1.34.4"},
		"staging has an older etcd":            {[]string{newPod("etcd", "3.6.5-0")}, []string{newPod("etcd", "3.6.5-0")}, []string{newPod("etcd", "3.6.6-0")}, "etcd would rise"},
		"staging is ahead":                     {[]string{final}, []string{old}, []string{emulating}, ""},
		"production is ahead and unchanged":    {[]string{old}, []string{final}, []string{server("v1.35.1", "--v=2")}, ""},
		"production goes down, but not as far": {[]string{old}, []string{server("v1.35.2")}, []string{final}, ""},
		"a node joins production":              {[]string{old}, []string{final}, []string{final, final}, ""},
		"it joins with a higher version":       {[]string{old}, []string{old}, []string{old, final}, "would rise"},
	} {
		t.Run(name, func(t *testing.T) {
			engine, err := NewEngine(Options{})
			if err != nil {
				t.Fatal(err)
			}
			before := Revision{repository: addCluster(fstest.MapFS{}, "production", c.before...)}.InCluster("production")
			after := Revision{repository: addCluster(addCluster(fstest.MapFS{}, "staging", c.staging...), "production", c.after...)}.InCluster("production")
			found, err := engine.FindUntestedVersions(t.Context(), before, after, "staging")
			if err != nil {
				t.Fatal(err)
			}
			expectFinding(t, found, c.want)
			if _, err := engine.FindUntestedVersions(t.Context(), before, after, "stagign"); err == nil {
				t.Error("a cluster that does not exist has passed")
			}
		})
	}
}
