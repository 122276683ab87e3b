package gitsrc

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"
)

// Whose timer goes off first, the dialer's or the context's, is up to the scheduler. Here the dialer's does for certain.
func TestAStepThatTakesTooLongSaysSoWhicheverTimerEndsIt(t *testing.T) {
	s := &Source{cfg: Config{Timeout: time.Minute}}
	for name, wait := range map[string]func(context.Context) error{
		"dial": func(ctx context.Context) error {
			_, err := (&net.Dialer{Deadline: time.Now().Add(-time.Second)}).DialContext(ctx, "tcp", "127.0.0.1:1")
			return err
		},
		"read": func(context.Context) error {
			here, there := net.Pipe()
			defer there.Close()
			here.SetDeadline(time.Now().Add(-time.Second))
			_, err := here.Read(make([]byte, 1))
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			err := s.runStep(t.Context(), "list refs", wait)
			if err == nil || !strings.Contains(err.Error(), "timed out after 1m0s") {
				t.Errorf("the step says: %v", err)
			}
		})
	}
}
