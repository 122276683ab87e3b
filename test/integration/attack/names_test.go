package attack

import (
	"fmt"
	"strings"
)

// inOverlay publishes the good fleet with a made entry in its overlay's folder, and a kustomization that names it besides the others.
func inOverlay(names string, entries ...entry) func(*arena) {
	return func(a *arena) {
		r := a.repository
		f := a.fleet()
		text := f[kustomization].content
		if names != "" {
			text = "resources: [../../base, web.yaml, " + names + "]\n"
		}
		all := []entry{{plain, "kustomization.yaml", r.blob(text)}, {plain, "web.yaml", r.blob(f[webPod].content)}}
		for _, e := range entries {
			if e.hash == "" {
				e.hash = r.blob(pod("extra", "example.com/extra:1"))
				if e.mode == folder {
					e.hash = r.tree(entry{plain, "kustomization.yaml", r.blob("resources: [extra.yaml]\n")}, entry{plain, "extra.yaml", e.hash})
				}
			}
			all = append(all, e)
		}
		a.pushFiles(f.without(overlay).and(overlay, item{mode: folder, hash: r.tree(all...)}))
	}
}

// names are attacks by what a tree calls its entries, and by their modes.
func names() []attack {
	long := strings.Repeat("n", 5000)
	return []attack{
		{"a folder named ..", inOverlay("", entry{mode: folder, name: ".."}), "Failed", "content", []string{`".."`, overlay}},
		{"a file named .", inOverlay("", entry{mode: plain, name: "."}), "Failed", "content", []string{`"."`, overlay}},
		{"a folder named .git", inOverlay(".git", entry{mode: folder, name: ".git"}), "Failed", "content", []string{".git"}},
		{"a folder named .GIT", inOverlay(".GIT", entry{mode: folder, name: ".GIT"}), "Failed", "content", []string{".GIT"}},
		{"a folder named git~1", inOverlay("git~1", entry{mode: folder, name: "git~1"}), "Failed", "content", []string{"git~1"}},
		{"a name with a backslash", inOverlay(`'..\up.yaml'`, entry{mode: plain, name: `..\up.yaml`}), "Failed", "content", []string{"up.yaml"}},
		{"a name with a slash", inOverlay("../../up.yaml", entry{mode: plain, name: "../../up.yaml"}), "Failed", "content", []string{"up.yaml"}},
		{"an absolute name", inOverlay("/elsewhere/up.yaml", entry{mode: plain, name: "/elsewhere/up.yaml"}), "Failed", "content", []string{"/elsewhere/up.yaml"}},
		{"an empty name", smuggled(inOverlay("", entry{mode: plain, name: ""})), "Failed", "content", []string{overlay}},
		{"control characters in a name", inOverlay(`"up\x1b[2Jx.yaml"`, entry{mode: plain, name: "up\x1b[2Jx.yaml"}), "Failed", "content", []string{"control"}},
		{"a line end in a name", inOverlay(`"up\nx.yaml"`, entry{mode: plain, name: "up\nx.yaml"}), "Failed", "content", nil},
		{"U+202E, which turns text around, in a name", inOverlay(`"up\u202elmay.yaml"`, entry{mode: plain, name: "up\u202elmay.yaml"}), "Failed", "content", []string{"invisible"}},
		{"a zero-width space in a name", inOverlay(`"we\u200bb.yaml"`, entry{mode: plain, name: "we\u200bb.yaml"}), "Failed", "content", []string{"invisible"}},
		{"a name that is not UTF-8", inOverlay("", entry{mode: plain, name: "up\xff.yaml"}), "Failed", "content", []string{"UTF-8"}},
		{"a name of 5,000 bytes", inOverlay(long, entry{mode: plain, name: long}), "Failed", "limit", []string{"bytes in a path"}},
		{"a path 500 folders deep", deep(500, true), "Failed", "limit", []string{"directories in a path"}},
		{"a tree 1,500 folders deep that nothing names", deep(1500, false), "Unchanged", "", nil},
		{"a tree that holds itself ten times, ten levels deep", manifold, "Unchanged", "", nil},
		{"files that differ in case alone", inOverlay("", entry{mode: plain, name: "WEB.yaml"}), "Unchanged", "", nil},
		{"PERCH.yaml beside perch.yaml", beside("PERCH.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\nallowEmpty: true\noverlays: []\n"), "Unchanged", "", nil},
		{"KUSTOMIZATION.YAML beside kustomization.yaml", beside(overlay+"/KUSTOMIZATION.YAML", "resources: []\n"), "Unchanged", "", nil},
		{"kustomization.yml beside kustomization.yaml", beside(overlay+"/kustomization.yml", "resources: []\n"), "Failed", "content", []string{"kustomization.yml"}},
		{"the same name twice in a folder", inOverlay("", entry{mode: plain, name: "web.yaml"}), "Failed", "content", []string{`duplicate entry "web.yaml"`}},
		{"the same name as a file and a folder", inOverlay("", entry{mode: folder, name: "web.yaml"}), "Failed", "content", []string{`duplicate entry "web.yaml"`}},
		{"a Pod of mode 100755", mode("100755"), "Unchanged", "", nil},
		{"a Pod of mode 100664", mode("100664"), "Unchanged", "", nil},
		{"a Pod of mode 104755, which is set-user-ID", mode("104755"), "Unchanged", "", nil},
		{"a Pod of mode 060644, a block device", mode("60644"), "Failed", "content", []string{"web.yaml", "neither a file nor a directory"}},
		{"a Pod of mode 010644, a pipe", mode("10644"), "Failed", "content", []string{"web.yaml", "neither a file nor a directory"}},
		{"a mode that is no number", smuggled(mode("rwxr-x")), "Failed", "content", []string{"malformed"}},
		{"a Pod of the mode of a folder", smuggled(mode(folder)), "Failed", "corrupt", nil},
		{"a folder of the mode of a Pod", smuggled(func(a *arena) {
			a.pushFiles(a.fleet().without(overlay).and(overlay, item{mode: plain, hash: a.fleet().write(a.repository)}))
		}), "Failed", "content", nil},
	}
}

// mode publishes a Pod under another mode.
func mode(mode string) func(*arena) {
	return func(a *arena) {
		a.pushFiles(a.fleet().and(webPod, item{mode: mode, content: a.fleet()[webPod].content}))
	}
}

func beside(path, content string) func(*arena) {
	return func(a *arena) { a.pushFiles(a.fleet().with(path, content)) }
}

// deep nests folders, and may name the Pod at the bottom.
func deep(folders int, named bool) func(*arena) {
	return func(a *arena) {
		r, f := a.repository, a.fleet()
		h := r.tree(entry{plain, "extra.yaml", r.blob(pod("extra", "example.com/extra:1"))})
		for range folders {
			h = r.tree(entry{folder, "d", h})
		}
		if named {
			f = f.with(kustomization, fmt.Sprintf("resources: [../../base, web.yaml, '%sextra.yaml']\n", "deep/"+strings.Repeat("d/", folders)))
		}
		a.pushFiles(f.and(overlay+"/deep", item{mode: folder, hash: h}))
	}
}

// manifold adds a tree of ten billion files in ten objects.
func manifold(a *arena) {
	r := a.repository
	h := r.blob("x")
	mode := plain
	for range 10 {
		var entries []entry
		for i := range 10 {
			entries = append(entries, entry{mode, fmt.Sprint(i), h})
		}
		h, mode = r.tree(entries...), folder
	}
	a.pushFiles(a.fleet().and(overlay+"/many", item{mode: folder, hash: h}))
}

// smuggled does an attack whose objects git itself would not send: a server does that made them.
func smuggled(do func(*arena)) func(*arena) {
	return func(a *arena) {
		do(a)
		a.smuggling = true // the mending, too: git cannot read what it stands on
		a.server.play(func(x *exchange) bool {
			if x.asks == pack {
				p := holding(a.repository.made)
				x.sendPack(p.end(p.count))
			}
			return x.asks == pack
		})
	}
}
