package main

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
)

func TestNodeCommands_ReadTheConfigurationFromAPipe(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	for _, command := range []string{"status", "history"} {
		reader, writer, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = reader.Close() })
		_, err = writer.WriteString(s.read("perch.yaml"))
		if err := errors.Join(err, writer.Close()); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := runMain(command, "--config", fmt.Sprint("/dev/fd/", reader.Fd())); code != cli.ExitOK {
			t.Errorf("perch %s: exit code %d: %s", command, code, stderr)
		}
	}
}
