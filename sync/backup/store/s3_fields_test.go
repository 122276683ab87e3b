package store

import (
	"strings"
	"testing"
)

func TestS3_NamesTheFieldInsteadOfAMisplacedKey(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", t.TempDir())
	_, err := S3{URL: "https://127.0.0.1/bucket", AccessKeyIDFile: "hunter2", SecretAccessKeyFile: "/hunter2/K7", CAFile: "hunter2"}.connect()
	for _, field := range []string{"accessKeyIDFile: ", "secretAccessKeyFile: ", "caFile: "} {
		if err == nil || !strings.Contains(err.Error(), field) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q without its value", err, field)
		}
	}
}
