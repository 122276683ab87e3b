package health

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// CRI-O leaves no exited container and no restart count for these errors. The first message is from CRI-O 1.36.3.
func TestNode_TakesAMissingProgramForACrash(t *testing.T) {
	const prefix = `container create failed: time="2026-12-30T10:02:27Z" level=error msg="runc create failed: unable to start container process: `
	for message, wantCrash := range map[string]bool{
		prefix + `exec: \"ap\": executable file not found in $PATH"` + "\n":                       true,
		prefix + `exec: \"/ap\": stat /ap: no such file or directory"`:                            true,
		prefix + `exec: \"/etc/app\": permission denied"`:                                         true,
		"container create failed: executable file `ap` not found in $PATH":                        true,
		prefix + `error during container init: error mounting \"/a\": no such file or directory"`: false,
		"context deadline exceeded":                                                               false,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &Node{limits: limits{maxCrashes: 3}}
			tracker := &restartTracker{baseline: map[string]int32{}}
			isCrashAfter := func(delay time.Duration, reason string) bool {
				time.Sleep(delay)
				err := n.checkPodStatus(waitingPod(reason, message), tracker)
				if err == nil || strings.Contains(err.Error(), "2026") {
					t.Fatalf("got %v, want an error that is the same on every attempt", err)
				}
				return errors.As(err, new(*permanentError))
			}
			const reason = "CreateContainerError"
			if isCrashAfter(0, reason) || isCrashAfter(29*time.Second, reason) || isCrashAfter(0, "ContainerCreating") || isCrashAfter(time.Minute, reason) {
				t.Errorf("%q is a crash before it has lasted", message)
			}
			if got := isCrashAfter(30*time.Second, reason); got != wantCrash {
				t.Errorf("%q is a crash = %t, want %t", message, got, wantCrash)
			}
		})
	}
}
