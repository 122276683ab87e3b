package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// DebianRelease is the code name of a release of Debian.
type DebianRelease string

const (
	// Debian11 has systemd 247, which stands in for the 249 of Ubuntu 22.04.
	Debian11 DebianRelease = "bullseye"
	// Debian12 has systemd 252.
	Debian12 DebianRelease = "bookworm"
)

// What a guest is made of, besides Debian's minimal set. It is the key of the cache, too.
const debianPackages = "systemd,systemd-sysv,dbus,ca-certificates,runc"

// UnpackDebian puts a small Debian into a new folder. The first call on a machine makes it with debootstrap, which takes a minute
// and a mirror; later ones take a second. Each release and list of extra packages has its own archive in the cache.
func UnpackDebian(ctx context.Context, dir string, release DebianRelease, extraPackages ...string) error {
	programs, err := buildPrograms(ctx)
	if err != nil {
		return err
	}
	archive, err := debian(ctx, string(programs), string(release), extraPackages)
	if err != nil {
		return fmt.Errorf("make a Debian: %w", err)
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "tar", "-C", dir, "--numeric-owner", "-xpf", archive).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w: %s", archive, err, out)
	}
	return nil
}

// debian returns the archive in the cache, and makes it if it is not there. Two tests that want it wait for each other.
func debian(ctx context.Context, cache, release string, extraPackages []string) (string, error) {
	lock, err := os.OpenFile(filepath.Join(cache, ".debian.lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", err
	}
	key := sha256.Sum256([]byte(strings.Join(append([]string{release, debianPackages}, extraPackages...), " ")))
	archive := filepath.Join(cache, "debian-"+release+"-"+hex.EncodeToString(key[:4])+".tar")
	if _, err := os.Stat(archive); err == nil || !errors.Is(err, os.ErrNotExist) {
		return archive, err
	}
	return archive, bootstrap(ctx, cache, archive, release, extraPackages)
}

func bootstrap(ctx context.Context, cache, archive, release string, extraPackages []string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	fmt.Fprintln(os.Stderr, "making a Debian for the cache: a minute or two")
	dir, err := os.MkdirTemp(cache, ".debian-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	root := filepath.Join(dir, "root")
	// Its mounts are below the folder, in a mount namespace that ends with it.
	if err := say(ctx, "unshare", "--mount", "debootstrap", "--variant=minbase", "--include="+debianPackages, release, root); err != nil {
		return err
	}
	if len(extraPackages) > 0 {
		if err := installPackages(ctx, root, extraPackages); err != nil {
			return err
		}
	}
	for _, useless := range []string{"var/cache/apt/archives/*.deb", "var/cache/apt/*.bin", "var/lib/apt/lists/*", "usr/share/doc/*", "usr/share/locale/*", "usr/share/man/*"} {
		found, _ := filepath.Glob(filepath.Join(root, useless)) // the pattern is healthy formed
		for _, path := range found {
			if err := os.RemoveAll(path); err != nil {
				return err
			}
		}
	}
	if err := say(ctx, "tar", "-C", root, "--numeric-owner", "-cf", filepath.Join(dir, "tar"), "."); err != nil {
		return err
	}
	return os.Rename(filepath.Join(dir, "tar"), archive)
}

// installPackages uses apt, because debootstrap cannot resolve the virtual packages on which Python's libraries depend.
func installPackages(ctx context.Context, root string, packages []string) error {
	const script = `mount -t proc proc "$0/proc"
		chroot "$0" apt-get update -q
		DEBIAN_FRONTEND=noninteractive chroot "$0" apt-get install -q -y --no-install-recommends "$@"`
	return say(ctx, append([]string{"unshare", "--mount", "--pid", "--fork", "sh", "-ec", script, root}, packages...)...)
}

// say runs a command, and says what it said if it fails.
func say(ctx context.Context, words ...string) error {
	command := exec.CommandContext(ctx, words[0], words[1:]...)
	command.WaitDelay = 5 * time.Second
	out, err := command.CombinedOutput()
	if err != nil {
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		return fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, strings.Join(lines[max(0, len(lines)-10):], "\n"))
	}
	return nil
}
