//go:build e2efleet

package multinode

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// A test that ends badly is played by this test binary itself, run once more with this in its environment.
const doomed = "PERCH_TEST_DOOMED"

// TestADoomedCluster is nothing but the one that dies in TestACrashLeavesNothing: it says what it has, and waits for its end.
func TestADoomedCluster(t *testing.T) {
	if os.Getenv(doomed) == "" {
		return
	}
	c := cluster.Start(t, cluster.Options{})
	footprint, err := c.Footprint()
	if err != nil {
		t.Fatal(err)
	}
	line, err := json.Marshal(footprint)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf("%s\n", line)
	time.Sleep(5 * time.Minute)
}

// TestACrashLeavesNothing kills a test with a cluster: alone, and with all of its keepers, after which the next test sweeps up.
func TestACrashLeavesNothing(t *testing.T) {
	for _, keepersToo := range []bool{false, true} {
		t.Run(fmt.Sprintf("keepers too: %t", keepersToo), func(t *testing.T) {
			test, footprint := startDoomed(t)
			if seen := footprint.Now(); len(seen) < 20 {
				t.Errorf("only %d things of the running cluster were noticed: this test cannot fail", len(seen))
			}
			var keepers []int
			if keepersToo {
				keepers = keepersOf(t, footprint)
			}
			for _, pid := range keepers {
				if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
					t.Error(err)
				}
			}
			if err := test.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			_ = test.Wait()
			if keepersToo {
				if left := footprint.Now(); len(left) == 0 {
					t.Error("nothing was left to sweep: this test cannot fail")
				}
				if err := node.Sweep(); err != nil {
					t.Fatal(err)
				}
			}
			if left := footprint.Remains(); len(left) > 0 {
				t.Errorf("left behind:\n%s", strings.Join(left, "\n"))
			}
		})
	}
}

func startDoomed(t *testing.T) (*exec.Cmd, cluster.Footprint) {
	t.Helper()
	test := exec.Command(os.Args[0], "-test.run=^TestADoomedCluster$", "-test.v")
	test.Env, test.Stderr = append(os.Environ(), doomed+"=yes"), os.Stderr
	out, err := test.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := test.Start(); err != nil {
		t.Fatal(err)
	}
	var footprint cluster.Footprint
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if bytes.HasPrefix(lines.Bytes(), []byte("{")) {
			if err := json.Unmarshal(lines.Bytes(), &footprint); err != nil {
				t.Fatal(err)
			}
			return test, footprint
		}
	}
	t.Fatalf("the doomed test has no cluster: %v", test.Wait())
	return nil, footprint
}

// keepersOf are the processes that have one of the folders as their only argument.
func keepersOf(t *testing.T, f cluster.Footprint) []int {
	t.Helper()
	var pids []int
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is healthy formed
	for _, file := range files {
		words, _ := os.ReadFile(file) // it may have ended
		for _, dir := range f.Dirs {
			if bytes.HasSuffix(words, []byte("keeper\x00"+dir+"\x00")) {
				pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
				if err != nil {
					t.Fatal(err)
				}
				pids = append(pids, pid)
			}
		}
	}
	if len(pids) != len(f.Dirs) {
		t.Fatalf("keepers %v of %v", pids, f.Dirs)
	}
	return pids
}
