package nodecmd

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
)

// firstWrite ends a context when something is written.
type firstWrite struct {
	end  context.CancelFunc
	read bool
}

func (e *firstWrite) Write(data []byte) (int, error) {
	e.end()
	e.read = true
	return len(data), nil
}

// An agent may answer root only, or stop at that moment. Whoever watches must not sit before an empty screen.
func TestWhereNothingCanBeWatchedTheStatusIsReadFromTheDisk(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "perch.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusServiceUnavailable) })}
	go server.Serve(listener) //nolint:errcheck // it ends with the test
	defer server.Close()      //nolint:errcheck // the test is over
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	out, cmd := &firstWrite{end: cancel}, &cobra.Command{}
	cmd.SetContext(ctx)
	cmd.SetOut(out)
	c := config.AgentConfiguration{Socket: socket, State: config.State{Dir: t.TempDir()}, Health: config.Health{Mode: config.HealthNone}}
	if err := watchStatus(&cli.Options{Output: "json"}, cmd, c); err != nil || !out.read {
		t.Errorf("shown is %v, %v", out.read, err)
	}
}
