package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node/internal/trace"
)

// Guest is a Debian with a real systemd, booted by systemd-nspawn, and in it a real node as kubeadm lays one out: kubelet and
// containerd are services, and every path and port is the usual one. Its network is its own and leads nowhere, so guests may run
// side by side.
type Guest struct {
	// Node is the kubelet in the guest. Its paths are the guest's, see Node.At.
	*Node
	// Dir is the guest's root folder, for when it is not running; what it has in memory, like /run, is not in it.
	Dir string

	folder  string
	keeper  *keeper
	network *network
	machine *process
	console string // the file
	follows []func()
}

const bootTime = 90 * time.Second

// StartGuest boots a guest for the time of a test. It has the extra Debian packages installed.
func StartGuest(t testing.TB, release DebianRelease, extraPackages ...string) *Guest {
	t.Helper()
	g, err := newGuest(t.Context(), release, extraPackages...)
	if err != nil {
		t.Fatalf("start a guest: %v", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			log, err := g.Run(context.Background(), "journalctl", "--no-pager", "-n", "60")
			t.Logf("end of the guest's journal (%v):\n%s", err, log)
		}
		if err := g.stop(); err != nil {
			t.Errorf("stop the guest: %v", err)
		}
	})
	return g
}

func newGuest(ctx context.Context, release DebianRelease, extraPackages ...string) (*Guest, error) {
	if err := errors.Join(checkMachine(), checkTools("debootstrap", "systemd-nspawn", "ip", "tar", "unshare")); err != nil {
		return nil, err
	}
	if err := Sweep(); err != nil {
		return nil, fmt.Errorf("sweep up after earlier runs: %w", err)
	}
	programs, err := buildPrograms(ctx)
	if err != nil {
		return nil, err
	}
	folder, err := os.MkdirTemp("", trace.Pattern)
	if err != nil {
		return nil, err
	}
	g := &Guest{folder: folder, Dir: filepath.Join(folder, "root"), console: filepath.Join(folder, "console")}
	if g.keeper, err = startKeeper(programs, folder, 0); err != nil {
		return nil, errors.Join(err, os.RemoveAll(folder))
	}
	if err := g.start(ctx, programs, release, extraPackages); err != nil {
		err = fmt.Errorf("%w\nthe guest's console ends:\n%s", err, tail(g.console, 15))
		return nil, errors.Join(err, g.stop())
	}
	return g, nil
}

func (g *Guest) start(ctx context.Context, programs programs, release DebianRelease, extraPackages []string) (err error) {
	if g.network, err = newNetwork(); err != nil {
		return err
	}
	if err := UnpackDebian(ctx, g.Dir, release, extraPackages...); err != nil {
		return err
	}
	if g.Node, err = layOutGuest(programs, g.Dir); err != nil {
		return err
	}
	if err := g.Boot(ctx); err != nil {
		return err
	}
	if err := g.awaitRuntime(ctx); err != nil {
		return err
	}
	if err := g.ImportImages(ctx, g.wantedImages()...); err != nil {
		return err
	}
	return g.AwaitKubelet(ctx)
}

// Boot starts the guest when it is not running, and returns when its systemd has started all.
func (g *Guest) Boot(ctx context.Context) (err error) {
	groups, err := trace.EnterAll(g.folder)
	if err != nil {
		return err
	}
	words := []string{"systemd-nspawn", "--quiet", "--directory=" + g.Dir, "--boot", "--register=no", "--keep-unit",
		"--machine=" + g.Name, "--console=pipe", "--network-namespace-path=" + g.network.path, "--capability=all",
		"--system-call-filter=@keyring bpf"} // runc's
	for _, program := range g.programs.ofGuest() {
		words = append(words, "--bind-ro="+program+":/usr/bin/"+filepath.Base(program))
	}
	if g.machine, err = g.keeper.run(groups, g.console, nil, words...); err != nil {
		return err
	}
	if err := g.machine.await(ctx, bootTime, g.booted); err != nil {
		return fmt.Errorf("boot the guest: %w", err)
	}
	return nil
}

// booted finds the guest's first process, and asks its systemd whether it is done.
func (g *Guest) booted(ctx context.Context) error {
	leader, err := initOf(g.machine.command.Process.Pid)
	if err != nil {
		return err
	}
	g.root = fmt.Sprintf("/proc/%d/root", leader)
	state, err := g.Run(ctx, "systemctl", "is-system-running")
	switch state {
	case "running":
		return nil
	case "degraded":
		failed, _ := g.Run(ctx, "systemctl", "list-units", "--failed", "--plain", "--no-legend")
		return fmt.Errorf("failed in the guest: %s", failed)
	}
	return fmt.Errorf("the guest's systemd is %q: %w", state, err)
}

// Command is a command in the guest, as root. It ends with the guest, and with ctx.
func (g *Guest) Command(ctx context.Context, words ...string) *exec.Cmd {
	leader := strings.TrimSuffix(strings.TrimPrefix(g.root, "/proc/"), "/root")
	command := exec.CommandContext(ctx, "nsenter", append([]string{"--all", "--target=" + leader, "--wd=/", "--"}, words...)...)
	command.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"}
	// What nsenter has started is not ended with it, but is in its group.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	command.WaitDelay = 2 * time.Second
	return command
}

// Run runs a command in the guest, and returns what it says, without the line's end.
func (g *Guest) Run(ctx context.Context, words ...string) (string, error) {
	out, err := g.Command(ctx, words...).CombinedOutput()
	text := strings.TrimRight(string(out), "\n")
	if err != nil {
		err = fmt.Errorf("%s, in the guest: %w: %s", strings.Join(words, " "), err, text)
	}
	return text, err
}

// Follow hands each line that a command in the guest says to a function, until the guest is shut down.
func (g *Guest) Follow(each func(line []byte), words ...string) error {
	ctx, cancel := context.WithCancel(context.Background())
	command := g.Command(ctx, words...)
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		cancel()
		return err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			each(lines.Bytes())
		}
		_ = command.Wait() // it is ended by us
	}()
	g.follows = append(g.follows, func() { cancel(); <-done })
	return nil
}

// endFollows ends what would keep the guest from shutting down: nsenter stops for good with what it has started, when the guest's
// systemd stops all before it kills all.
func (g *Guest) endFollows() {
	for _, end := range g.follows {
		end()
	}
	g.follows = nil
}

// Listen opens a port in the guest's network for a server of the test. It stays open when the guest reboots.
func (g *Guest) Listen(address string) (net.Listener, error) { return g.network.listen(address) }

// Reboot has the guest shut down as its administrator would, and boots it again. As soon as it was told, goingDown is called, which
// may look at the guest as long as there is one.
func (g *Guest) Reboot(ctx context.Context, goingDown func()) error {
	const systemdWantsToBeStartedAgain = 133 // systemd-nspawn(1), --keep-unit
	g.endFollows()
	if _, err := g.Run(ctx, "systemctl", "reboot"); err != nil {
		return err
	}
	goingDown()
	select {
	case <-g.machine.done:
	case <-ctx.Done():
		return fmt.Errorf("the guest does not shut down: %w", ctx.Err())
	}
	if code := g.machine.command.ProcessState.ExitCode(); code != systemdWantsToBeStartedAgain {
		return fmt.Errorf("the guest, told to reboot, ends with %d", code)
	}
	return g.Boot(ctx)
}

// stop ends the guest at once, as a power cut does, and removes all there is of it.
func (g *Guest) stop() error {
	g.endFollows()
	err := g.keeper.stop()
	if g.network != nil {
		g.network.close()
	}
	return err
}
