package store

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func newS3(t *testing.T, url string) S3 {
	t.Helper()
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte("example"), 0o600); err != nil {
		t.Fatal(err)
	}
	return S3{URL: url, Region: "eu-central-1", AccessKeyIDFile: key, SecretAccessKeyFile: key}
}

// Signing a URL shows where a request would go, and sends none if the region is known.
func TestS3_AddressesTheConfiguredHost(t *testing.T) {
	for url, want := range map[string]string{
		"https://s3.eu-central-1.amazonaws.com/mine/prod":                "mine.s3.eu-central-1.amazonaws.com/prod/file",
		"https://s3.dualstack.eu-central-1.amazonaws.com/mine":           "mine.s3.dualstack.eu-central-1.amazonaws.com/file",
		"https://mine.s3.eu-central-1.amazonaws.com/prod/a/":             "mine.s3.eu-central-1.amazonaws.com/prod/a/file",
		"https://my.own.s3.eu-central-1.amazonaws.com":                   "s3.eu-central-1.amazonaws.com/my.own/file",
		"https://mine.s3.us-west-004.backblazeb2.com/prod":               "mine.s3.us-west-004.backblazeb2.com/prod/file",
		"https://mine.fra1.digitaloceanspaces.com":                       "mine.fra1.digitaloceanspaces.com/file",
		"https://fra1.digitaloceanspaces.com/mine":                       "fra1.digitaloceanspaces.com/mine/file",
		"https://gateway.s3.example.com/mine":                            "gateway.s3.example.com/mine/file",
		"https://bucket.vpce-1a.s3.eu-central-1.vpce.amazonaws.com/mine": "mine.bucket.vpce-1a.s3.eu-central-1.vpce.amazonaws.com/file",
	} {
		b, err := newS3(t, url).connect()
		if err != nil {
			t.Fatalf("%s: %v", url, err)
		}
		signed, err := b.client.PresignedGetObject(t.Context(), b.name, b.prefix+"file", time.Minute, nil)
		if err != nil || signed.Host+signed.Path != want {
			t.Errorf("%s: a request goes to %v, %v; want %s", url, signed, err, want)
		}
	}
}

func TestS3_ExplainsABucketInAnUnknownHostName(t *testing.T) {
	// A store that takes the bucket from the host name reads the path of a list as the name of an object.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		_, _ = io.WriteString(w, "<Error><Code>NoSuchKey</Code></Error>")
	}))
	defer server.Close()
	if _, err := newS3(t, server.URL+"/prod").List(t.Context()); err == nil || !strings.Contains(err.Error(), "https://HOST/BUCKET") {
		t.Errorf("List() = %v, want advice on the URL", err)
	}
}
