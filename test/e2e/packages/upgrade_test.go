//go:build package

package packages

import (
	"path/filepath"
	"strings"
	"time"
)

// upgraded: what the administrator has changed stays, and so does what the agent knows.
func upgraded(r *rig) {
	kept := map[string]string{}
	for _, path := range []string{"/etc/perch/perch.yaml", "/etc/perch/token", "/var/lib/perch/state.json"} {
		if kept[path] = r.read(path); kept[path] == "" {
			r.Fatalf("%s is empty", path)
		}
	}
	manifests, before, pid := r.manifests(), r.lives(), r.property("perch", "MainPID")

	r.install(r.built.newerDeb)
	r.tl.Add("test    apt has installed %s", filepath.Base(r.built.newerDeb))

	if version := r.do("perch", "version"); !strings.Contains(version, newerVersion) {
		r.Errorf("perch version says %s, want %s", version, newerVersion)
	}
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "UnitFileState": "enabled", "NRestarts": "0"})
	if r.property("perch", "MainPID") == pid {
		r.Error("the agent is still the old one")
	}
	for path, text := range kept {
		if now := r.read(path); now != text {
			r.Errorf("%s was\n%s\nand is\n%s", path, text, now)
		}
	}
	if !r.confirmed(r.commit) {
		r.Errorf("the state is lost: %+v", r.status())
	}
	r.undisturbed(before)
	r.untouched(manifests)

	r.git.Edit("node/web.yaml", "--note=2", "--note=3")
	r.commit = r.git.CommitAll("web: another note")
	r.until(time.Minute, "a push after the upgrade is confirmed", func() bool { return r.confirmed(r.commit) })
}
