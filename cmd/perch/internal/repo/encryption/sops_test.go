package encryption

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestEncryption_EditsRepository in test/conformance/sops checks the effect with the real sops.
func TestSopsCommand_ReplacesDataKeyBeforeAddingKey(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "sops"), []byte("#!/bin/sh\necho \"cannot $1\" >&2\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	config := configuration{keys: keyList{identityKey}, rules: []rule{{resources: defaultResources}}}
	extended, _ := config.keys.planNewKey(time.Now())
	for want, keys := range map[string]keyList{"cannot rotate": extended, "cannot set": config.keys} {
		_, err := sopsCommand{dir: dir}.replaceKeys(t.Context(), configFile, nil, config, keys)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %d keys, the error is %v, want %q", len(keys), err, want)
		}
	}
}
