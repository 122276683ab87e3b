package guard

import (
	"strings"
	"testing"
)

func TestListIrreversibleSteps_NamesTheStartOfEncryption(t *testing.T) {
	encrypted := apiServerWithFlags(t, "--encryption-provider-config=/pki/encryption.yaml")
	steps := ListIrreversibleSteps(Change{Before: apiServerWithFlags(t, ""), After: encrypted})
	if len(steps) != 1 || !strings.Contains(steps[0], encryptionFlag) {
		t.Errorf("steps = %q, want one that names the flag", steps)
	}
	if steps := ListIrreversibleSteps(Change{Before: encrypted, After: encrypted}); len(steps) != 0 {
		t.Errorf("steps without a change = %q, want none", steps)
	}
}
