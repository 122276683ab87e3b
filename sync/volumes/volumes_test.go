package volumes_test

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/volumes"
)

var folder = configmap.Directory{MountPoints: []string{"certs"}, Files: []configmap.File{
	{Path: "conf/haproxy.cfg", Mode: 0o444, Data: []byte("global\n")},
	{Path: "empty", Mode: 0o600},
	{Path: "policy.yaml", Mode: 0o644, Data: []byte("rules: []\n")},
}}

// tree says what lies in a folder, one line an entry.
func tree(t *testing.T, root string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		content := ""
		if info.Mode().IsRegular() {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			content = fmt.Sprintf(" %q", data)
		}
		fmt.Fprintf(&all, "%s %s%s\n", strings.TrimPrefix(path, root+"/"), info.Mode(), content)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

const whole = `certs drwxr-xr-x
conf drwxr-xr-x
conf/haproxy.cfg -r--r--r-- "global\n"
empty -rw------- ""
policy.yaml -rw-r--r-- "rules: []\n"
`

func TestWhatSomebodyChangesIsPutRightInsideTheFolder(t *testing.T) {
	syscall.Umask(0o077) // as the packaged unit's
	for _, test := range []struct {
		name   string
		change func(root string) error
		says   string
	}{
		{"nothing", func(string) error { return nil }, ""},
		{"another content", func(root string) error { return os.WriteFile(root+"/policy.yaml", []byte("rules: {}\n"), 0o644) }, `"policy.yaml" has different content`},
		{"another mode", func(root string) error { return os.Chmod(root+"/policy.yaml", 0o600) }, `"policy.yaml" has mode 0600`},
		{"a file is gone", func(root string) error { return os.Remove(root + "/empty") }, `"empty" is missing`},
		{"a folder is gone", func(root string) error { return os.RemoveAll(root + "/conf") }, `directory "conf" is missing, "conf/haproxy.cfg" is missing`},
		{"a folder nobody may enter", func(root string) error { return os.Chmod(root+"/certs", 0o700) }, `directory "certs" has mode 0700`},
		{"a file more", func(root string) error { return os.WriteFile(root+"/certs/x", nil, 0o600) }, `"certs/x" was added`},
		{"a folder in place of a file", func(root string) error {
			return joined(os.Remove(root+"/policy.yaml"), os.MkdirAll(root+"/policy.yaml/a", 0o755))
		}, `"policy.yaml" is not a regular file`},
		{"a link to the same elsewhere", func(root string) error {
			elsewhere := filepath.Join(filepath.Dir(root), "elsewhere")
			return joined(os.RemoveAll(elsewhere), os.Rename(root+"/conf", elsewhere), os.Symlink(elsewhere, root+"/conf"))
		}, `directory "conf" is missing, "conf/haproxy.cfg" is missing`},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := volumes.New(filepath.Join(t.TempDir(), "perch", "volumes"))
			if err := d.Write(folder); err != nil {
				t.Fatal(err)
			}
			root := d.Path(folder.Digest())
			held, err := os.Open(root) // as a container holds it
			if err != nil {
				t.Fatal(err)
			}
			defer held.Close() //nolint:errcheck // it was only read
			if err := test.change(root); err != nil {
				t.Fatal(err)
			}
			if found, gone, err := d.Differences(folder); strings.Join(found, ", ") != test.says || gone || err != nil {
				t.Errorf("found %q, %t, %v", found, gone, err)
			}
			if err := d.Write(folder); err != nil {
				t.Fatal(err)
			}
			if got := tree(t, root); got != whole {
				t.Errorf("it holds\n%s", got)
			}
			if names, err := held.Readdirnames(-1); err != nil || len(names) != 4 {
				t.Errorf("who holds the folder sees %q, %v", names, err)
			}
			if parent, err := os.Stat(filepath.Dir(root)); err != nil || parent.Mode().Perm() != 0o700 {
				t.Errorf("others may look into the folder above: %v, %v", parent, err)
			}
		})
	}
}

func joined(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func TestAFolderThatIsGoneIsWrittenAgain(t *testing.T) {
	d := volumes.New(t.TempDir())
	for range 2 {
		if found, gone, err := d.Differences(folder); len(found) != 1 || !gone || err != nil {
			t.Errorf("found %q, %t, %v", found, gone, err)
		}
		if err := d.Write(folder); err != nil {
			t.Fatal(err)
		}
		if got := tree(t, d.Path(folder.Digest())); got != whole {
			t.Errorf("it holds\n%s", got)
		}
		if err := d.Remove(folder.Digest()); err != nil || d.Has(folder.Digest()) {
			t.Errorf("it cannot be removed: %v", err)
		}
	}
}

// When a container starts while the folder is gone, the runtime makes an empty one, and the container holds that.
func TestAFolderThatTheRuntimeHasMadeMeanwhileIsFilled(t *testing.T) {
	d := volumes.New(t.TempDir())
	var made fs.FileInfo
	durable.FaultHook = func(string) error { // in the middle of writing it
		if made == nil {
			if err := os.Mkdir(d.Path(folder.Digest()), 0o755); err != nil {
				t.Error(err)
			}
			made, _ = os.Stat(d.Path(folder.Digest()))
		}
		return nil
	}
	defer func() { durable.FaultHook = nil }()
	if err := d.Write(folder); err != nil {
		t.Fatal(err)
	}
	if now, err := os.Stat(d.Path(folder.Digest())); err != nil || !os.SameFile(made, now) {
		t.Errorf("another folder has taken its place: %v", err)
	}
	if got := tree(t, d.Path(folder.Digest())); got != whole {
		t.Errorf("it holds\n%s", got)
	}
}

func TestWhatAKilledProcessHasLeftGoes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "volumes")
	for _, half := range []string{".new-" + folder.Digest(), ".new-file"} {
		if err := os.MkdirAll(filepath.Join(dir, half, "conf"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := volumes.New(dir).Remove(folder.Digest()); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left are %v, %v", left, err)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("others may look into it: %v, %v", info.Mode(), err)
	}
}

// Whatever change to the disk fails, there is no folder or a whole one, and the next attempt gets to the end.
func TestNobodySeesAPartOfAFolder(t *testing.T) {
	dir := t.TempDir()
	d := volumes.New(dir)
	failures := 0
	for fails := 1; ; fails++ {
		n := 0
		durable.FaultHook = func(string) error {
			if n++; n == fails {
				return syscall.ENOSPC
			}
			return nil
		}
		err := d.Write(folder)
		durable.FaultHook = nil
		if d.Has(folder.Digest()) && tree(t, d.Path(folder.Digest())) != whole {
			t.Errorf("after failure %d there is a part of it", fails)
		}
		if err == nil {
			break
		}
		failures++
		if err := os.RemoveAll(d.Path(folder.Digest())); err != nil {
			t.Fatal(err)
		}
	}
	if failures < len(folder.Files) {
		t.Errorf("only %d changes failed", failures)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 1 {
		t.Errorf("left behind: %v, %v", names, err)
	}
}

// A container that is not root has its Pod's fsGroup among its groups. The kubelet gives it the folder, wherever that lies.
func TestAGroupReadsTheFilesOfItsPod(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can start a process of another group")
	}
	group := int64(65532)
	f := configmap.Directory{Group: &group, Files: []configmap.File{{Path: "a/key", Mode: 0o440, Data: []byte("text")}}}
	d := volumes.New(filepath.Join(t.TempDir(), "volumes"))
	if err := d.Write(f); err != nil {
		t.Fatal(err)
	}
	root := d.Path(f.Digest())
	reads := func(group uint32) bool {
		folder, err := os.Open(root)
		if err != nil {
			t.Fatal(err)
		}
		defer folder.Close() //nolint:errcheck // it was only read
		command := exec.CommandContext(t.Context(), "cat", "/proc/self/fd/3/a/key")
		command.ExtraFiles = []*os.File{folder}
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000, Groups: []uint32{group}}}
		out, err := command.Output()
		return err == nil && string(out) == "text"
	}
	if !reads(65532) || reads(65533) {
		t.Errorf("the Pod's group reads it: %t; another one does: %t", reads(65532), reads(65533))
	}
	if found, _, err := d.Differences(f); len(found) > 0 || err != nil {
		t.Errorf("it differs from itself: %q, %v", found, err)
	}
	other := int64(65533)
	elsewhere := volumes.New(t.TempDir())
	f.Group = &other
	if err := elsewhere.Write(f); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(elsewhere.Path(f.Digest())+"/a/key", root+"/a/key"); err != nil {
		t.Fatal(err)
	}
	f.Group = &group
	if err := unix.Lsetxattr(filepath.Dir(elsewhere.Path(f.Digest())), "system.posix_acl_default", defaultACL(t, root+"/a/key"), 0); err != nil {
		t.Fatal(err)
	}
	if err := elsewhere.Write(folder); err != nil {
		t.Fatal(err)
	}
	if found, _, err := elsewhere.Differences(folder); len(found) > 0 || err != nil {
		t.Errorf("below a folder with a list for what is made in it there is %q, %v", found, err)
	}
	if found, _, err := d.Differences(f); !slices.Equal(found, []string{`"a/key" has a different access control list`}) || err != nil {
		t.Errorf("found %q, %v", found, err)
	}
	if err := d.Write(f); err != nil || !reads(65532) {
		t.Errorf("it is not put right: %v", err)
	}
}

// defaultACL is the list of a file, as one for what is made in a folder.
func defaultACL(t *testing.T, file string) []byte {
	t.Helper()
	list := make([]byte, 256)
	n, err := unix.Lgetxattr(file, "system.posix_acl_access", list)
	if err != nil {
		t.Fatal(err)
	}
	return list[:n]
}
