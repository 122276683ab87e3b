package main

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/state"
)

// An operator can stop the next change without waiting for the agent, even if that hangs.
func TestANodeIsHeldThoughItsAgentHangs(t *testing.T) {
	dir, err := os.MkdirTemp("", "perch-hold-") // t.TempDir's path may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the test is over
	hangs, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer hangs.Close() //nolint:errcheck // it hangs
	config := agenttest.WriteConfig(t, dir, "source: {url: /fleet}", "socket: $DIR/s")
	var out, said bytes.Buffer
	if code := Main([]string{"hold", "--config", config, "--reason", "disk"}, &out, &said); code != cli.ExitOK {
		t.Fatalf("code %d: %s", code, said.String())
	}
	if hold := state.ReadHolds(filepath.Join(dir, "state"), "").Node; hold == nil || hold.Reason != "disk" {
		t.Errorf("held: %+v", hold)
	}
	if !strings.Contains(out.String(), "is not responding") || strings.Contains(out.String(), "No agent") {
		t.Errorf("said: %s", out.String())
	}
}
