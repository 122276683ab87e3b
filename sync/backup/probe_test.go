package backup

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/backup/archive"
)

func (n *node) probe(destinations ...Destination) error {
	return n.Probe(n.t.Context(), Config{Destinations: destinations})
}

func TestManager_ProbesWithoutLitter(t *testing.T) {
	n, server := newNode(t), newS3Server(t)
	check(t, n.probe(newGitDestination(t, server.URL+"/bucket", Retention{})))
	if objects := server.readObjects(); len(objects) > 0 {
		t.Errorf("the bucket has %d objects", len(objects))
	}

	t.Run("credentials that may only write leave one file that is no backup", func(t *testing.T) {
		server := newS3Server(t)
		server.isWriteOnly = true
		destination := newGitDestination(t, server.URL+"/bucket", Retention{})
		check(t, n.probe(destination))
		check(t, n.probe(destination))
		objects := server.readObjects()
		for path := range objects {
			if _, isBackup := archive.ParseName(strings.TrimPrefix(path, "bucket/")); isBackup {
				t.Errorf("%s counts as a backup", path)
			}
		}
		if len(objects) != 1 {
			t.Errorf("the bucket has %d objects, want 1", len(objects))
		}
		check(t, os.WriteFile(destination.S3.AccessKeyIDFile, []byte("wrong"), 0o600))
		if err := n.probe(destination); !IsRefusal(err) || !strings.Contains(err.Error(), "InvalidAccessKeyId") {
			t.Errorf("Probe() = %v, want a refusal of the new key", err)
		}
	})
}

func TestManager_ProbesOnlyDestinationsFromGitThatItUses(t *testing.T) {
	n := newNode(t)
	destination := newGitDestination(t, newS3Server(t).URL+"/bucket", Retention{})
	check(t, os.Remove(destination.S3.AccessKeyIDFile))
	check(t, n.probe(Destination{S3: destination.S3}))
	for program, wantErr := range map[string]bool{"etcd": true, "kube-apiserver": true, "proxy": false} {
		writeFile(t, n.ManifestDir+"/etcd.yaml", formatPod(program, program))
		if err := n.probe(destination); (err != nil) != wantErr {
			t.Errorf("with %s, Probe() = %v", program, err)
		}
	}
}

func TestManager_TellsARefusalFromATemporaryFailure(t *testing.T) {
	respond := func(status int, code, message string) func(*httptest.Server) string {
		return func(server *httptest.Server) string {
			server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { writeS3Error(w, status, code, message) })
			server.Start()
			return server.URL
		}
	}
	echo := testKeyID + " " + strings.ToLower(testKeyID) + " " + testSecret + " " + url.QueryEscape(testSecret) + "\n" + strings.Repeat("x", 5000)
	for name, test := range map[string]struct {
		start     func(*httptest.Server) string
		want      string
		isRefusal bool
	}{
		"a store that repeats the key": {respond(http.StatusForbidden, "InvalidAccessKeyId", echo), "InvalidAccessKeyId: [credential]", true},
		"a key in the code":            {respond(http.StatusBadRequest, echo, ""), "[credential]", true},
		"a denial":                     {respond(http.StatusForbidden, "AccessDenied", echo), "access denied", true},
		"a missing bucket":             {respond(http.StatusNotFound, "NoSuchBucket", "none"), "NoSuchBucket", true},
		"a wrong clock":                {respond(http.StatusForbidden, "RequestTimeTooSkewed", "late"), "Skewed", false},
		"too many requests":            {respond(http.StatusTooManyRequests, "TooMany", "later"), "TooMany", false},
		"an error of the server":       {respond(http.StatusServiceUnavailable, "Unavailable", "later"), "Unavailable", false},
		"an untrusted certificate": {func(server *httptest.Server) string {
			server.StartTLS()
			return server.URL
		}, "certificate", true},
		"a store without TLS": {func(server *httptest.Server) string {
			server.Start()
			return strings.Replace(server.URL, "http:", "https:", 1)
		}, "HTTP response", true},
		"a store that is down": {func(server *httptest.Server) string {
			server.Start()
			server.Close()
			return server.URL
		}, "connection refused", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewUnstartedServer(http.NotFoundHandler())
			server.Config.ErrorLog = log.New(io.Discard, "", 0)
			defer server.Close()
			address := test.start(server)
			err := newNode(t).probe(newGitDestination(t, address+"/first", Retention{}), newGitDestination(t, address+"/second", Retention{}))
			if err == nil || !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), "/second") || IsRefusal(err) != test.isRefusal {
				t.Fatalf("Probe() = %v, a refusal = %t; want %q and %t", err, IsRefusal(err), test.want, test.isRefusal)
			}
			text := strings.ToLower(err.Error())
			if strings.Contains(text, "testkeyid") || strings.Contains(text, "secret") || strings.Contains(text, "\n") || len(text) > 1500 {
				t.Errorf("the error cannot be published: %v", err)
			}
		})
	}
}

func TestManager_EndsTheProbeOfAStoreThatHangs(t *testing.T) {
	hanging, _ := newHangingStore(t)
	hanging.IsFromGit = true
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := newNode(t).Probe(ctx, Config{Destinations: []Destination{hanging}}); err == nil || IsRefusal(err) {
		t.Errorf("Probe() = %v, want a temporary failure", err)
	}
}
