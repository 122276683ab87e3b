package store

import (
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
