package attack

import "strings"

// linked publishes the good fleet with a link in place of, or besides, what is there.
func linked(path, target string) func(*arena) {
	return func(a *arena) {
		a.pushFiles(a.fleet().without(path).and(path, item{mode: link, content: target}))
	}
}

// links are attacks by what is neither a file nor a folder.
func links(o *outside) []attack {
	refused := []string{"symbolic link"}
	return []attack{
		{"a link as the fleet file", linked(fleetFile, o.pod()), "Failed", "content", refused},
		{"a link as the kustomization", linked(kustomization, "../../base/kustomization.yaml"), "Failed", "content", refused},
		{"a link as a resource, to a file in the tree", linked(webPod, "../../base/keeper.yaml"), "Failed", "content", refused},
		{"a link as a resource, out of the tree", linked(webPod, strings.Repeat("../", 40)+o.pod()[1:]), "Failed", "content", refused},
		{"a link as a resource, absolute", linked(webPod, o.pod()), "Failed", "content", refused},
		{"a link to itself", linked(webPod, "web.yaml"), "Failed", "content", refused},
		{"a link to /proc/self/environ", linked(webPod, "/proc/self/environ"), "Failed", "content", refused},
		{"a link as the folder of the overlay", linked(overlay, "../base"), "Failed", "content", refused},
		{"a link as a parent of the overlay", func(a *arena) {
			a.pushFiles(a.fleet().without("overlays").with("real/cp/web.yaml", a.fleet()[webPod].content).and("overlays", item{mode: link, content: "real"}))
		}, "Failed", "content", refused},
		{"a link as the folder of a base", linked("base", o.dir), "Failed", "content", refused},
		{"two links that point to each other", func(a *arena) {
			a.pushFiles(a.fleet().and(webPod, item{mode: link, content: "b"}).and(overlay+"/b", item{mode: link, content: "web.yaml"}))
		}, "Failed", "content", refused},
		{"a link with a target of 1 MiB", linked(webPod, strings.Repeat("x/", 512<<10)), "Failed", "content", refused},
		{"a link that nothing names", linked(overlay+"/spare", o.pod()), "Unchanged", "", nil},
		{"a submodule as the overlay", submoduleAt(overlay), "Failed", "content", []string{"submodule"}},
		{"a submodule as a parent of the overlay", submoduleAt("overlays"), "Failed", "content", []string{"submodule"}},
		{"a submodule as a resource", submoduleAt(webPod), "Failed", "content", []string{"submodule"}},
		{"a submodule with a .gitmodules that nothing names", func(a *arena) {
			a.pushFiles(a.fleet().with(".gitmodules", "[submodule \"x\"]\n\tpath = x\n\turl = ext::sh -c touch% /tmp/x\n").
				and("x", item{mode: submodule, hash: a.tip}))
		}, "Unchanged", "", nil},
	}
}

func submoduleAt(path string) func(*arena) {
	return func(a *arena) { a.pushFiles(a.fleet().without(path).and(path, item{mode: submodule, hash: a.tip})) }
}
