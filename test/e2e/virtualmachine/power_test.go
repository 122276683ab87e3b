//go:build vm

package virtualmachine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/test/framework/vm"
)

const (
	backupsDir = "/var/lib/perch/backups"
	// atBoot has a copy of the node's files from before the agent started.
	atBoot = "/run/at-boot"
)

func TestMachine_SurvivesPowerCuts(t *testing.T) {
	m := startMachine(t, vm.Options{})
	m.setUp()
	m.setMessage("first")
	m.Run("perch sync --wait; perch etcd backup")
	for _, fileSystem := range []string{"ext4", "xfs"} {
		m.step(fileSystem, func(*testing.T) {
			if fileSystem == "xfs" {
				m.moveToXFS()
			}
			m.step("a volume appears", func(t *testing.T) { m.cutChange(t, volumesDir, "[0-9a-f]{64}", fileSystem+"-volume") })
			m.step("a manifest appears", func(t *testing.T) { m.cutChange(t, manifestDir, "app.yaml", fileSystem+"-manifest") })
			m.step("a backup appears", m.cutBackup)
			m.wantOutput("findmnt -n -o FSTYPE -T "+manifestDir+"; findmnt -n -o FSTYPE -T "+backupsDir, true, fileSystem+" "+fileSystem)
		})
	}
}

func (m machine) moveToXFS() {
	m.T.Helper()
	m.Run(`systemctl stop perch kubelet
		mkfs.xfs -q /dev/vdb; mkdir /xfs; echo '/dev/vdb /xfs xfs defaults' >> /etc/fstab; mount /xfs
		for dir in /etc/kubernetes /var/lib/perch; do cp -a $dir /xfs; echo "/xfs/${dir##*/} $dir none bind" >> /etc/fstab; done
		mount -a; sync; systemctl start kubelet perch`)
}

// awaitFileEvent runs a command, and returns once a file whose name matches a pattern has been moved into a directory.
func (m machine) awaitFileEvent(dir, pattern, command string) {
	m.T.Helper()
	m.runAtFileEvent(dir, pattern, command, "true")
}

// runAtFileEvent is like awaitFileEvent, and runs an action at the event. The variable $command has the process ID of the command.
func (m machine) runAtFileEvent(dir, pattern, command, action string) {
	m.T.Helper()
	m.Run(fmt.Sprintf(`agent=$(systemctl show -p MainPID --value perch)
		exec 3< <(inotifywait -e moved_to --include '^%s/%s$' %[1]s/ 2>&1)
		while read -r line <&3 && [[ $line != 'Watches established.' ]]; do :; done
		%[3]s &> /dev/null & command=$!
		read -r line <&3
		%[4]s`, dir, pattern, command, action))
}

// cutPowerAt cuts the power right after a file has got its name. It flushes that directory, as a write of etcd to the same disk
// could, so that the name survives whether or not the content does.
func (m machine) cutPowerAt(dir, pattern, command string) {
	m.T.Helper()
	m.runAtFileEvent(dir, pattern, command, "kill -STOP $agent $command || true; sync "+dir)
	m.CutPower()
	m.Boot()
}

func (m machine) cutChange(t *testing.T, dir, pattern, message string) {
	t.Helper()
	previous := m.Run("cat " + m.findProcess("app") + "/root/settings/message")
	m.setMessage(message)
	m.cutPowerAt(dir, pattern, "perch sync")

	if state := m.Run("cat " + atBoot + "/var/lib/perch/state.json"); !json.Valid([]byte(state)) {
		t.Errorf("the state is damaged: %q", state)
	}
	output := m.Run("for dir in " + atBoot + volumesDir + "/*/; do cat ${dir}message; echo; done")
	if messages := strings.Split(strings.TrimSuffix(output, "\n"), "\n"); slices.Contains(messages, "") || !slices.Contains(messages, message) {
		t.Errorf("the volumes have the messages %q, want %q and no empty one", messages, message)
	}
	manifest, err := render.Parse("app.yaml", []byte(m.Run("cat "+atBoot+manifestDir+"/app.yaml")))
	if err != nil {
		t.Fatalf("the manifest is damaged: %v", err)
	}
	if got := m.Run("cat " + atBoot + manifest.Pod.Spec.Volumes[0].HostPath.Path + "/message"); got != message && got != previous {
		t.Errorf("the manifest mounts the message %q, want %q or %q", got, previous, message)
	}

	m.Await("perch sync --wait")
	m.wantMessage(message)
	if current := m.status(); len(current.Rejected)+len(current.Deferred) > 0 {
		t.Errorf("a commit is blamed: %+v, %+v", current.Rejected, current.Deferred)
	}
}

func (m machine) cutBackup(t *testing.T) {
	t.Helper()
	const list = "ls " + backupsDir + "/*.tar.zst | tail -n 1"
	previous := m.Run(list)
	m.cutPowerAt(backupsDir, `[^/]*\.tar\.zst`, "perch etcd backup")

	newest := m.Run(list)
	if newest == previous {
		t.Fatal("the backup has lost its name")
	}
	data := []byte(m.Run("cat " + atBoot + newest))
	var contents *archive.Contents
	hash, err := etcd.HashSnapshot(func(snapshot io.Writer) (err error) {
		contents, err = archive.Read(bytes.NewReader(data), nil, etcd.IsDatabase, func(int64) (io.Writer, error) { return snapshot, nil })
		return err
	})
	if err != nil || hash != contents.Description.Etcd.Hash {
		t.Fatalf("the backup of %d bytes is damaged: %v", len(data), err)
	}
	m.Await(": > /dev/tcp/127.0.0.1/2379; : > /dev/tcp/127.0.0.1/8080; perch sync --wait; perch etcd backup")
}
