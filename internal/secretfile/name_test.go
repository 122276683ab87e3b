package secretfile_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/secretfile"
)

func TestRead_OmitsANameThatMayBeTheSecret(t *testing.T) {
	for _, credentials := range []string{"", t.TempDir()} {
		t.Setenv("CREDENTIALS_DIRECTORY", credentials)
		for _, name := range []string{"hunter2", "hunter2/K7+x", "/hunter2", "/hunter2/K7+x", "//hunter2", "https://a.test/hunter2", strings.Repeat("hunter2", 99)} {
			_, secretErr := secretfile.Read(name)
			_, publicErr := secretfile.ReadPublic(name)
			if secretErr == nil || publicErr == nil {
				t.Fatalf("%s was read", name)
			}
			if err := errors.Join(secretErr, publicErr, secretfile.Validate(name)); strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the value is quoted: %v", err)
			}
		}
	}
}

func TestRead_ExplainsACredentialThatIsMissingOrEmpty(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	_, err := secretfile.Read("token")
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want fs.ErrNotExist", err)
	}
	errorSays(t, err, "LoadCredential=")

	write(t, filepath.Join(dir, "token"), "")
	_, err = secretfile.Read("token")
	errorSays(t, err, `"token"`, "is empty")
}
