package guard

import (
	"strings"
	"testing"
)

func TestCheckUpgradeRepair_KeepsEncryptionThatWasAddedManually(t *testing.T) {
	base := podWithFlags(t, "api", apiServer, "v1.36.5", "")
	edited := podWithFlags(t, "api", apiServer, "v1.36.5", "--encryption-provider-config=/pki/encryption.yaml")
	repaired := podWithFlags(t, "api", apiServer, "v1.37.2", "")
	if objections := CheckUpgradeRepair(base, edited, repaired); len(objections) != 1 || !strings.Contains(objections[0].Of, encryptionFlag) {
		t.Errorf("objections = %v, want one that names the flag", objections)
	}
	if objections := CheckUpgradeRepair(base, base, repaired); len(objections) != 0 {
		t.Errorf("objections without an edit = %v, want none", objections)
	}
}
