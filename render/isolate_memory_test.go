package render

import (
	"strings"
	"testing"
	"time"
)

// What Go's runtime says where its collector meets the limit is another text than that of an allocation, and comes once in some hundred times.
func TestOutOfMemoryIsTheRepositorysFault(t *testing.T) {
	says := func(text string) error {
		runner := childRunner{command: []string{"/bin/sh", "-c", `printf "$0" >&2; exit 2`, text}, limits: limits{timeout: time.Minute, maxRenderedBytes: 1 << 20}}
		_, err := runner.build(buildRequest{})
		return err
	}
	if err := says(`SIGSEGV: segmentation violation\nPC=0x43777d m=0 sigcode=1 addr=0x0\n`); err == nil || !strings.Contains(err.Error(), "MiB of memory") {
		t.Errorf("%v", err)
	}
	if err := says(`panic: runtime error: invalid memory address\n[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x1]\n`); err == nil || strings.Contains(err.Error(), "MiB of memory") {
		t.Errorf("a mistake of kustomize is taken for want of memory: %v", err)
	}
}
