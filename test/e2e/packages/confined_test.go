//go:build package

package packages

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// confined asks systemd about the unit as it is installed.
func confined(r *rig) {
	// The output is parsed because --threshold requires systemd 250.
	out := r.do("systemd-analyze", "security", "--no-pager", "perch.service")
	exposure := regexp.MustCompile(`Overall exposure level for perch.service: ([01]\.[0-9]|2\.0) `).FindString(out)
	if exposure == "" {
		r.Fatalf("the exposure is more than 2.0: %s", out)
	}
	r.tl.Add("test    %s", exposure)
	if said := r.do("systemd-analyze", "verify", "--man=no", "/usr/lib/systemd/system/perch.service"); said != "" {
		r.Errorf("systemd-analyze verify: %s", said)
	}
}

// reallyConfined asks the kernel what the running agent may do, since systemd leaves out in silence what a machine does not have.
func (r *rig) reallyConfined() {
	r.Helper()
	pid := r.property("perch", "MainPID")
	status := r.read("/proc/" + pid + "/status")
	const sysPtrace = 1 << 19
	for _, want := range []string{
		"NoNewPrivs:\t1", "Seccomp:\t2", fmt.Sprintf("CapEff:\t%016x", sysPtrace), fmt.Sprintf("CapBnd:\t%016x", sysPtrace),
	} {
		if !strings.Contains(status, "\n"+want+"\n") {
			r.Errorf("the agent's process does not have %q:\n%s", want, regexp.MustCompile("(?m)^(Cap|NoNew|Seccomp).*$").FindAllString(status, -1))
		}
	}
	for place, writable := range map[string]bool{
		"/etc": false, "/usr/bin": false, "/var/lib": false, "/var/lib/kubelet": false, "/etc/kubernetes/pki": false, "/run": false,
		"/var": false, "/var/log": true,
		"/etc/kubernetes/manifests": true, "/var/lib/perch": true, "/run/perch": true, "/var/lib/prometheus/node-exporter": true,
	} {
		file := place + "/.written-by-a-test"
		err := r.asAgent(pid, "touch", file)
		if _, statErr := os.Lstat(r.g.At(file)); (err == nil) != writable || (statErr == nil) != writable {
			r.Errorf("in the agent's view, can %s be written to? %v; want %t", place, err, writable)
		}
		os.Remove(r.g.At(file)) //nolint:errcheck // it is there only if it can be written
	}
	if out, err := r.inView(pid, "ls", "/root"); err == nil && len(bytes.TrimSpace(out)) > 0 {
		r.Errorf("the agent sees /root: %s", out)
	}
}

// asAgent runs a command among the mounts that the agent sees.
func (r *rig) asAgent(pid string, words ...string) error {
	out, err := r.inView(pid, words...)
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (r *rig) inView(pid string, words ...string) ([]byte, error) {
	command := r.g.Command(context.Background(), append([]string{"nsenter", "--mount", "--target=" + pid, "--"}, words...)...)
	out, err := command.CombinedOutput()
	if _, ended := err.(*exec.ExitError); err != nil && !ended {
		r.Fatal(err)
	}
	return out, err
}
