package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/perch-gitops/perch/test/framework/built"
)

var (
	haproxyBindPattern   = regexp.MustCompile(`(?m)^(\s*bind) \S+`)
	haproxyServerPattern = regexp.MustCompile(`(?m)^(\s*server (\S+)) \S+`)
)

// startHAProxy runs Debian's haproxy as the cluster's endpoint until the test ends. Only the addresses in config are
// replaced, so its servers must be named after the nodes.
func (c *Cluster) startHAProxy(ctx context.Context, config string) error {
	root, err := built.Haproxy()
	if err != nil {
		return err
	}
	address := c.Switch.IP + ":6443"
	addresses := map[string]string{}
	for i, name := range Names {
		addresses[name] = c.address(i) + ":6443"
	}
	config = haproxyBindPattern.ReplaceAllString(config, "$1 "+address)
	config = haproxyServerPattern.ReplaceAllStringFunc(config, func(line string) string {
		match := haproxyServerPattern.FindStringSubmatch(line)
		return match[1] + " " + addresses[match[2]]
	})
	configFile := filepath.Join(c.t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(configFile, []byte(config), 0o600); err != nil {
		return err
	}
	log, err := os.Create(c.logFile("haproxy.log"))
	if err != nil {
		return err
	}
	defer log.Close() //nolint:errcheck // Only haproxy writes to the file.

	libraries, err := filepath.Glob(filepath.Join(root, "usr", "lib", "*-linux-gnu"))
	if err != nil {
		return err
	}
	libraries = append(libraries, filepath.Join(root, "usr", "lib"))
	haproxy := exec.Command(filepath.Join(root, "usr", "sbin", "haproxy"), "-db", "-f", configFile)
	haproxy.Env = append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(libraries, ":"))
	haproxy.Stdout = log
	haproxy.Stderr = log
	stop, err := startChild(haproxy)
	if err != nil {
		return fmt.Errorf("start haproxy: %w", err)
	}
	c.t.Cleanup(stop)

	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err = until(ctx, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	if err != nil {
		output, readErr := os.ReadFile(log.Name())
		return fmt.Errorf("wait for haproxy: %w\n%s", errors.Join(err, readErr), output)
	}
	return nil
}

// startChild starts a command that does not outlive the test process, and returns a function that kills it.
func startChild(command *exec.Cmd) (stop func(), err error) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		// Linux sends the signal when the parent thread exits (go.dev/issue/27505).
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := command.Start()
		started <- err
		if err == nil {
			_ = command.Wait() // The error only reports the signal.
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return func() {
		_ = command.Process.Kill()
		<-exited
	}, nil
}
