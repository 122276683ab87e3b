package store

import (
	"bytes"
	"crypto/md5" //nolint:gosec // S3 uses this hash.
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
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

func TestS3_KeepsTheReasonOfADenial(t *testing.T) {
	// The text follows https://docs.aws.amazon.com/AmazonS3/latest/userguide/troubleshoot-403-errors.html.
	const denial = `User: arn:aws:iam::123456789012:user/perch is not authorized to perform: s3:GetObject on resource: ` +
		`"arn:aws:s3:::mine/%s" because no identity-based policy allows the s3:GetObject action`
	const name = "cp-1-20260102T030405Z.tar.zst.age"
	for title, test := range map[string]struct{ message, want string }{
		"a reason, without the name that changes with each backup": {
			message: fmt.Sprintf(denial, name),
			want:    "access denied: " + fmt.Sprintf(denial, "*"),
		},
		"no reason from AWS":   {message: "Access Denied", want: "access denied"},
		"no reason from MinIO": {message: "Access Denied.", want: "access denied"},
		"several lines":        {message: "the key\nis disabled\u202e", want: "access denied: the key is disabled"},
	} {
		t.Run(title, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusForbidden)
				_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>"+test.message+"</Message></Error>")
			}))
			defer server.Close()
			s := newS3(t, server.URL+"/mine")
			_, openErr := s.Open(t.Context(), name)
			putErr := s.Put(t.Context(), name, Source{})
			for _, err := range []error{openErr, putErr, s.Remove(t.Context(), name)} {
				if !errors.Is(err, ErrDenied) || err.Error() != test.want {
					t.Errorf("got %v, want %s", err, test.want)
				}
			}
		})
	}
}

func newSource(t *testing.T, data []byte) Source {
	t.Helper()
	path := filepath.Join(t.TempDir(), "source")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	md5Sum := md5.Sum(data) //nolint:gosec // See the import.
	sha256Sum := sha256.Sum256(data)
	return Source{File: file, SizeBytes: int64(len(data)), MD5: md5Sum[:], SHA256: sha256Sum[:]}
}

func TestS3_JudgesACopyByItsContentIfTheETagDiffers(t *testing.T) {
	const content = "backup"
	source := newSource(t, []byte(content))
	const opaque = "0x8D1234"
	hashLike := strings.Repeat("0", 32)
	// If stored is empty, the credentials may not read.
	for title, test := range map[string]struct{ etag, stored, wantErr string }{
		"the right hash needs no read":           {etag: hex.EncodeToString(source.MD5), stored: "not read"},
		"an intact copy with an opaque ETag":     {etag: opaque, stored: content},
		"an intact copy with a hash-like ETag":   {etag: hashLike, stored: content},
		"a damaged copy with an opaque ETag":     {etag: opaque, stored: "backuq", wantErr: "differs"},
		"a longer copy with an opaque ETag":      {etag: opaque, stored: content + "s", wantErr: "differs"},
		"a damaged copy with a wrong hash":       {etag: hashLike, stored: "backuq", wantErr: "differs"},
		"an unreadable copy with an opaque ETag": {etag: opaque},
		"an unreadable copy with a wrong hash":   {etag: hashLike, wantErr: "s3:GetObject"},
	} {
		t.Run(title, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				w.Header().Set("ETag", `"`+test.etag+`"`)
				switch {
				case request.Method == http.MethodPut:
				case test.stored == "":
					w.WriteHeader(http.StatusForbidden)
				default:
					http.ServeContent(w, request, "", time.Now(), strings.NewReader(test.stored))
				}
			}))
			defer server.Close()
			err := newS3(t, server.URL+"/mine").Put(t.Context(), "file", source)
			if (err == nil) != (test.wantErr == "") || (err != nil && !strings.Contains(err.Error(), test.wantErr)) {
				t.Errorf("Put() = %v, want %q", err, test.wantErr)
			}
		})
	}
}

func TestS3_NamesASizeLimit(t *testing.T) {
	source := newSource(t, bytes.Repeat([]byte("x"), 16<<20))
	for want, response := range map[string]struct {
		status int
		body   string
	}{
		"of a proxy":             {http.StatusRequestEntityTooLarge, "<html><body><h1>413 Request Entity Too Large</h1></body></html>"},
		"the store's size limit": {http.StatusBadRequest, "<Error><Code>EntityTooLarge</Code></Error>"},
	} {
		t.Run(want, func(t *testing.T) {
			// Like nginx, the server responds without reading the body.
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(response.status)
				_, _ = io.WriteString(w, response.body)
			}))
			defer server.Close()
			for range 20 { // The response races with the reset of the connection.
				err := newS3(t, server.URL+"/mine").Put(t.Context(), "file", source)
				if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "<") {
					t.Fatalf("Put() = %v, want advice with %q", err, want)
				}
			}
		})
	}
}
