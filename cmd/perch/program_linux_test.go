package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
)

func TestATerminalShowsThatTheAgentIsBusy(t *testing.T) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close() //nolint:errcheck // the test is over
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close() //nolint:errcheck // the test is over
	socket := answering(t, api.Result{Outcome: "Confirmed"})
	for _, args := range [][]string{{"sync"}, {"sync", "--wait"}} { // only the second says anything
		if code := Main(append(args, "--socket", socket), io.Discard, terminal); code != 0 {
			t.Errorf("%v exits with %d", args, code)
		}
	}
	line, err := bufio.NewReader(master).ReadString('\n')
	if err != nil || !strings.HasPrefix(line, "waiting until") {
		t.Errorf("said %q, %v", line, err)
	}
}
