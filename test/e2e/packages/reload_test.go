//go:build package

package packages

import (
	"fmt"
	"strings"
	"time"
)

// reloaded: by systemctl reload, which is a SIGHUP.
func reloaded(r *rig) {
	pid, before := r.property("perch", "MainPID"), r.lives()

	mark := r.mark()
	r.write("/etc/perch/perch.yaml", fmt.Sprintf(configuration, r.git.url, "1s"), 0o644)
	r.do("systemctl", "reload", "perch")
	r.until(20*time.Second, "the agent goes by the new configuration", func() bool {
		return strings.Contains(r.journal(mark), `"schedule":"@every 1s"`)
	})

	mark = r.mark()
	r.write("/etc/perch/perch.yaml", fmt.Sprintf(configuration, r.git.url, "1s")+"colour: blue\n", 0o644)
	r.do("systemctl", "reload", "perch")
	r.until(20*time.Second, "the journal says what is wrong with a broken one, and that the one before stays in force", func() bool {
		said := r.journal(mark)
		return strings.Contains(said, "colour") && strings.Contains(said, "keeping the previous one")
	})
	r.git.Edit("node/web.yaml", "--note=3", "--note=4")
	r.commit = r.git.CommitAll("web: a note, for an agent with a broken configuration")
	r.until(time.Minute, "it goes on by the one before: a push is written", func() bool {
		return strings.Contains(r.read("/etc/kubernetes/manifests/web.yaml"), "--note=4")
	})

	r.write("/etc/perch/perch.yaml", fmt.Sprintf(configuration, r.git.url, "1s"), 0o644)
	r.do("systemctl", "reload", "perch")
	r.until(time.Minute, "and it is confirmed with the mended one", func() bool { return r.confirmed(r.commit) })
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "MainPID": pid, "NRestarts": "0"})
	if now := r.lives(); now["etcd"] != before["etcd"] {
		r.Errorf("etcd was %v, and is %v", before["etcd"], now["etcd"])
	}
}
