//go:build e2e

package backup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// switchOff makes every access to a directory wait, as a hard NFS mount does whose server is off. It mounts a FUSE file system
// that never responds. Until the test ends, its callers keep waiting even if it is unmounted.
func (r *rig) switchOff(dir string) (unmount func()) {
	r.Helper()
	_, unmount = r.mountFUSE(dir)
	return unmount
}

func (r *rig) mountFUSE(dir string) (device int, unmount func()) {
	r.Helper()
	device, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	r.check(err)
	r.check(syscall.Mount("nas", dir, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", device)))
	unmount = sync.OnceFunc(func() { r.check(syscall.Unmount(dir, syscall.MNT_DETACH)) })
	r.Cleanup(func() {
		r.check(syscall.Close(device))
		unmount()
	})
	return device, unmount
}

// serveUntilWrite serves an empty FUSE file system until the first write to a file. The numbers are from linux/fuse.h.
func serveUntilWrite(device int) error {
	const opLookup, opForget, opGetattr, opWrite, opStatfs, opInit, opOpendir, opReaddir, opReleasedir, opCreate = 1, 2, 3, 16, 17, 26, 27, 28, 29, 35
	order := binary.NativeEndian
	for request := make([]byte, 1<<20); ; {
		if _, err := syscall.Read(device, request); errors.Is(err, syscall.EINTR) {
			continue
		} else if err != nil {
			return err
		}
		var body []byte
		var errno syscall.Errno
		switch order.Uint32(request[4:]) {
		case opWrite:
			return nil
		case opForget:
			continue
		case opInit: // This selects version 7.12.
			body = order.AppendUint32(order.AppendUint32(nil, 7), 12)
			body = append(body, make([]byte, 16)...)
		case opGetattr:
			body = make([]byte, 104)
			order.PutUint32(body[76:], syscall.S_IFDIR|0o700)
		case opCreate:
			body = make([]byte, 144)
			order.PutUint64(body, 2)
			order.PutUint32(body[100:], syscall.S_IFREG|0o600)
		case opStatfs:
			body = make([]byte, 80)
		case opOpendir:
			body = make([]byte, 16)
		case opReaddir, opReleasedir:
		case opLookup:
			errno = syscall.ENOENT
		default:
			errno = syscall.ENOSYS
		}
		response := order.AppendUint32(order.AppendUint32(nil, uint32(16+len(body))), -uint32(errno))
		if _, err := syscall.Write(device, slices.Concat(response, request[8:16], body)); err != nil {
			return err
		}
	}
}

// countHungThreads returns the number of threads of a process that wait for a FUSE server.
func countHungThreads(r *rig, pid int) int {
	r.Helper()
	return strings.Count(r.runTool("sh", "-c", fmt.Sprintf("cat /proc/%d/task/*/wchan", pid)), "fuse_get_req")
}

func TestBackup_ToAShareThatHangs(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	share := r.path("nas/perch")
	r.check(errors.Join(os.MkdirAll(share, 0o700), os.Mkdir(r.path("other"), 0o700)))
	// The kernel accepts connections to this store, and nothing responds to them.
	store, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	r.check(err)
	defer store.Close()
	r.configure(fmt.Sprintf(`schedule: "@every 2s", retention: {count: 1000}, destinations: [{directory: %s}, %s, {directory: %s}]`,
		share, r.s3(store.Addr().String(), ""), r.path("other")))
	unmount := r.switchOff(r.path("nas"))
	agent, stop := r.startAgent()
	awaitCopies := func(dir string, count int) {
		want := len(r.listFiles(dir)) + count
		r.until(dir+" gets more copies", func() bool { return len(r.listFiles(dir)) >= want })
	}
	awaitCopies("other", 3)

	t.Run("commands end", func(t *testing.T) {
		copies := r.listFiles("other")
		name := copies[len(copies)-1]
		var commands sync.WaitGroup
		for args, want := range map[string][]string{
			"etcd backups":                {name, "list " + share + ": the file system does not respond", "the store does not respond"},
			"etcd backup":                 {"Copied to " + r.path("other"), "copy to " + share + ": the file system does not respond"},
			"check":                       {"the destination " + share + " does not respond"},
			"etcd verify " + share + "/x": {"the file system does not respond"},
		} {
			commands.Go(func() {
				began := time.Now()
				output, err := r.command(strings.Fields(args)...).CombinedOutput()
				t.Logf("perch %s took %s", args, time.Since(began))
				for _, text := range want {
					if err == nil || !strings.Contains(string(output), text) || time.Since(began) > 2*time.Minute {
						t.Errorf("perch %s: %v, want a failure with %q within two minutes:\n%s", args, err, text, output)
					}
				}
			})
		}
		commands.Wait()
	})
	t.Run("it is reported, and neither retries nor a reload add threads or files", func(t *testing.T) {
		r.until("the status has both failures", func() bool {
			status := r.run("status -o json", 0)
			return strings.Contains(status, "the file system does not respond") && strings.Contains(status, "the store does not respond")
		})
		r.check(agent.Signal(syscall.SIGHUP))
		awaitCopies("other", 4)
		if count := countHungThreads(r, agent.Pid); count != 1 {
			t.Errorf("%d threads hang, want one", count)
		}
		if count := strings.Count(r.runTool("sh", "-c", fmt.Sprintf("ls -l /proc/%d/fd/ || true", agent.Pid)), "encrypted"); count > 3 {
			t.Errorf("%d temporary files are open, want at most one for each destination", count)
		}
	})
	t.Run("a new mount ends the failure although a thread still hangs", func(*testing.T) {
		unmount()
		awaitCopies("nas/perch", 1)
	})
	t.Run("the agent stops", func(t *testing.T) {
		began := time.Now()
		stop()
		if took := time.Since(began); took > 9*time.Second {
			t.Errorf("the agent took %s to stop", took)
		}
	})
}

func TestRestore_EndsIfTheBackupIsOnAShareThatHangs(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write("nas/file", "")
	r.check(os.Remove(r.path("manifests/etcd.yaml"))) // On a new machine, the restore reads the backup before it needs a kubelet.
	r.editConfig("restart: []", "restart: ['true']")
	r.switchOff(r.path("nas"))
	r.run("etcd restore --yes "+r.path("nas/file"), 1, "the file system does not respond")
}

func TestBackup_LeavesOutAMountThatHangs(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write("nas/file", "")
	r.write("manifests/app.yaml", fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers: [{name: app, image: app, volumeMounts: [{name: nas, mountPath: /nas}]}]
  volumes: [{name: nas, hostPath: {path: %s}}]
`, r.path("nas")))
	r.switchOff(r.path("nas"))
	r.run("etcd backup", 0, "Saved ", "the backup lacks "+r.path("nas")+" (the file system does not respond")
}

// A process cannot exit while it has a file open on such a share.
func TestBackup_EndsAlthoughAShareHangsDuringTheCopy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.write("nas/file", "")
	r.configure("destinations: [{directory: " + r.path("nas") + "}]")
	device, _ := r.mountFUSE(r.path("nas"))
	served := make(chan error, 1)
	go func() { served <- serveUntilWrite(device) }()
	command := r.command("etcd", "backup")
	r.check(command.Start())
	exited := make(chan error, 1)
	go func() { exited <- command.Wait() }()
	select {
	case err := <-served:
		r.check(err)
	case err := <-exited:
		t.Fatalf("the command has ended before its first write: %v", err)
	}
	r.check(command.Process.Signal(syscall.SIGTERM))
	select {
	case <-exited: //nolint:errcheck // A terminated command fails.
	case <-time.After(30 * time.Second):
		t.Fatal("the command does not end")
	}
	r.configure("")
	r.backUp() // The process that hangs holds no lock.
}
