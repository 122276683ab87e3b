package agent

import (
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	testutil.KeepTempFilesInMemory()
	m.Run()
}
