package guard

import (
	"strings"
	"testing"
)

func TestError_NamesTheRuleInTheOverride(t *testing.T) {
	change := Change{Before: apiServerWithFlags(t, "--encryption-provider-config=/pki/e.yaml"), After: apiServerWithFlags(t, "")}
	refusal, override, _ := strings.Cut(NewError(Check(change)).Error(), "\noverrides:\n")
	if strings.Contains(refusal, "VersionSkew") || !strings.Contains(refusal, "- EncryptionConfig: ") ||
		!strings.Contains(override, "guard: EncryptionConfig") {
		t.Errorf("the refusal is\n%s\nand the override is\n%s", refusal, override)
	}
}
