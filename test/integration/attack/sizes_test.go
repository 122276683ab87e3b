package attack

import (
	"fmt"
	"strings"
)

// sizes are attacks by how much there is, from an honest server.
func sizes() []attack {
	return []attack{
		{"100,000 files in the folder of the overlay", func(a *arena) {
			var entries []entry
			for i := range 100_000 {
				entries = append(entries, entry{mode: plain, name: fmt.Sprintf("x%06d.yaml", i)})
			}
			inOverlay("", entries...)(a)
		}, "Failed", "limit", []string{"entries in a directory"}},
		{"100,000 files in a folder beside the overlay", func(a *arena) {
			r := a.repository
			var entries []entry
			for i := range 100_000 {
				entries = append(entries, entry{plain, fmt.Sprintf("x%06d", i), r.blob("x")})
			}
			a.pushFiles(a.fleet().and("aside", item{mode: folder, hash: r.tree(entries...)}))
		}, "Unchanged", "", nil},
		{"100,000 files in nested folders of the overlay", func(a *arena) {
			r := a.repository
			h, mode := r.blob("x"), plain
			for range 5 {
				var entries []entry
				for i := range 10 {
					entries = append(entries, entry{mode, fmt.Sprint(i), h})
				}
				h, mode = r.tree(entries...), folder
			}
			a.pushFiles(a.fleet().and(overlay+"/many", item{mode: folder, hash: h}))
		}, "Unchanged", "", nil},
		{"3,000 files that the kustomization names", func(a *arena) {
			f, names := a.fleet(), []string{"../../base", "web.yaml"}
			for i := range 3000 {
				name := fmt.Sprintf("x%d.yaml", i)
				f = f.and(overlay+"/"+name, item{content: pod(fmt.Sprint("x", i), "example.com/x:1")})
				names = append(names, name)
			}
			a.pushFiles(f.with(kustomization, "resources: ["+strings.Join(names, ", ")+"]\n"))
		}, "Failed", "content", nil},
		{"a fleet file of 100 MB", beside(fleetFile, strings.Repeat("# nothing to see here\n", 100<<20/22)), "Failed", "limit", []string{"bytes in one file", fleetFile}},
		{"a fleet file of 1 MiB of overlays", beside(fleetFile, fleetOf(12_000, "overlays/cp")), "Failed", "content", []string{"more"}},
		{"a fleet file of 2 MB", beside(fleetFile, strings.Repeat("# nothing to see here\n", 2<<20/22)), "Failed", "limit", []string{"bytes in one file", fleetFile}},
		{"a kustomization of 2 MB", beside(kustomization, "resources: [web.yaml]\n"+strings.Repeat("# nothing to see here\n", 2<<20/22)), "Failed", "limit", []string{"bytes in one file", kustomization}},
		{"a kustomization of 100 MB", beside(kustomization, "resources: [web.yaml]\n"+strings.Repeat("# nothing to see here\n", 100<<20/22)), "Failed", "limit", []string{"bytes in one file", kustomization}},
		{"a Pod of 100 MB", beside(webPod, pod("web", "example.com/web:1")+strings.Repeat("# nothing to see here\n", 100<<20/22)), "Failed", "limit", []string{"bytes in one file", webPod}},
		{"a file of 100 MB that nothing names", beside(overlay+"/picture", strings.Repeat("nothing to see here\n", 5<<20)), "Unchanged", "", nil},
	}
}

func fleetOf(n int, path string) string {
	var b strings.Builder
	b.WriteString("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n")
	for i := range n {
		fmt.Fprintf(&b, "- {path: %s-%d, nodeNames: ['cp-*']}\n", path, i)
	}
	return b.String()
}
