package assembly

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// After a boot the agent may start before its address is there, or the file of the secret.
func TestAWebhookThatCannotBeOpenedYetIsOpenedLater(t *testing.T) {
	defer func(before time.Duration) { webhookRetryInterval = before }(webhookRetryInterval)
	webhookRetryInterval = 10 * time.Millisecond
	repository, push := fleetWithPod(t)
	push("a:1")
	dir := t.TempDir()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(dir, "secret")
	file := agenttest.WriteConfig(t, dir, "source: {url: "+repository+"}", fmt.Sprintf("webhook: {listen: %q, provider: plain, secretFile: %q}", taken.Addr(), secret))
	c, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	n, err := Assemble(c, Options{Log: log})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close() //nolint:errcheck // the test is over
	ctx, cancel := context.WithCancel(t.Context())
	polls := make(chan struct{}, 1)
	ended := n.Listen(ctx, metrics.New("v1"), polls)
	defer func() { cancel(); ended() }()

	if err := os.WriteFile(secret, []byte("s"), 0o600); err != nil {
		t.Fatal(err)
	}
	taken.Close() //nolint:errcheck // nothing was accepted
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+taken.Addr().String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer s")
		if answer, err := http.DefaultClient.Do(request); err == nil {
			answer.Body.Close() //nolint:errcheck // nothing is in it
			break
		}
		if time.Now().After(end) {
			t.Fatal("nobody answers")
		}
	}
	select {
	case <-polls:
	case <-time.After(10 * time.Second):
		t.Error("it makes nobody poll")
	}
}
