package backup

import (
	"crypto/md5" //nolint:gosec // S3 uses this hash.
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/backup/store"
)

const (
	testKeyID  = "AKIATESTKEYID"
	testSecret = "test/secret+key"
)

// s3Server serves the parts of S3 that a copy uses. The tests in test/integration/backup use MinIO.
type s3Server struct {
	*httptest.Server
	t *testing.T

	mutex sync.Mutex
	// objects holds the contents by bucket and key, as in "bucket/prod/file".
	objects map[string][]byte
	// isWriteOnly denies everything but uploads. Like many stores, this one ignores the conditions of an upload.
	isWriteOnly bool
}

func newS3Server(t *testing.T) *s3Server {
	t.Helper()
	s := &s3Server{t: t, objects: map[string][]byte{}}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *s3Server) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	path := strings.TrimPrefix(request.URL.Path, "/")
	switch {
	case !strings.Contains(request.Header.Get("Authorization"), "Credential="+testKeyID+"/"):
		writeS3Error(w, http.StatusForbidden, "InvalidAccessKeyId", "The key does not exist.")
	case request.Method != http.MethodPut && s.isWriteOnly:
		writeS3Error(w, http.StatusForbidden, "AccessDenied", "Access Denied.")
	case request.Method == http.MethodPut:
		s.objects[path] = body
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body))) //nolint:gosec // See the import.
	case request.Method == http.MethodDelete:
		delete(s.objects, path)
		w.WriteHeader(http.StatusNoContent)
	default:
		prefix := request.URL.Query().Get("prefix")
		list := ""
		for name, data := range s.objects {
			if file, isInside := strings.CutPrefix(name, path+prefix); isInside && !strings.Contains(file, "/") {
				list += fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", prefix+file, len(data))
			}
		}
		fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", list) //nolint:errcheck // The client reports a cut response.
	}
}

func writeS3Error(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message) //nolint:errcheck // The client reports a cut response.
}

// newGitDestination returns a destination from Git with the key that an s3Server accepts.
func newGitDestination(t *testing.T, url string, retention Retention) Destination {
	t.Helper()
	s3 := &store.S3{URL: url, Region: "test", AccessKeyIDFile: filepath.Join(t.TempDir(), "id"), SecretAccessKeyFile: filepath.Join(t.TempDir(), "secret")}
	check(t, os.WriteFile(s3.AccessKeyIDFile, []byte(testKeyID), 0o600))
	check(t, os.WriteFile(s3.SecretAccessKeyFile, []byte(testSecret), 0o600))
	return Destination{S3: s3, Retention: retention, IsFromGit: true}
}

func (s *s3Server) readObjects() map[string][]byte {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return maps.Clone(s.objects)
}

// wantHours checks the backups below a bucket and a prefix by the hour of their names.
func (s *s3Server) wantHours(dir string, want ...int) {
	s.t.Helper()
	var hours []int
	for _, path := range slices.Sorted(maps.Keys(s.readObjects())) {
		if name, isBackup := archive.ParseName(strings.TrimPrefix(path, dir+"/")); isBackup {
			hours = append(hours, name.Time.Hour())
		}
	}
	if !slices.Equal(hours, want) {
		s.t.Errorf("%s has the backups %v, want %v", dir, hours, want)
	}
}
