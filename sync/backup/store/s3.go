package store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // S3 confirms an upload with this hash.
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

const (
	// maxAttempts limits the attempts of one request. The schedule retries a failed copy later.
	maxAttempts = 3
	// maxEntries bounds the memory of a list.
	maxEntries = 100_000
)

// S3 is a Store in an S3-compatible bucket. It is a part of the agent configuration. Its files are read on each use.
type S3 struct {
	// URL has the form https://HOST/BUCKET, and may continue with a prefix. For known providers, the host may include the bucket.
	URL string `json:"url"`
	// Region is requested from the store if it is empty.
	Region              string `json:"region,omitempty"`
	AccessKeyIDFile     string `json:"accessKeyIDFile"`
	SecretAccessKeyFile string `json:"secretAccessKeyFile"`
	// CAFile holds certificates to trust in addition to those of the system.
	CAFile string `json:"caFile,omitempty"`
}

func (s S3) String() string { return strings.TrimRight(s.URL, "/") }

// Validate returns the problems that do not depend on this machine.
func (s S3) Validate() (problems strictyaml.Problems) {
	_, err := s.parseURL()
	problems.AddError("url", err)
	for field, name := range map[string]string{"accessKeyIDFile": s.AccessKeyIDFile, "secretAccessKeyFile": s.SecretAccessKeyFile} {
		if name == "" {
			problems.Add(field, "is required")
		} else {
			problems.AddError(field, secretfile.Validate(name))
		}
	}
	if s.CAFile != "" {
		problems.AddError("caFile", secretfile.Validate(s.CAFile))
	}
	return problems
}

// bucket is a connection to a bucket.
type bucket struct {
	endpoint *url.URL
	name     string
	// prefix is empty, or ends in a slash.
	prefix string
	// isInHost is true if the configured host name starts with the bucket.
	isInHost  bool
	client    *minio.Core
	transport *transport
	// credentials matches the access key ID and the secret in a store's text.
	credentials *regexp.Regexp
}

// virtualHostPattern matches a bucket and the endpoint of a provider that shows its buckets as host names. In any other host
// name, the first label may as well belong to the endpoint.
var virtualHostPattern = regexp.MustCompile(`^(.+)\.(` +
	`s3(?:-fips)?(?:\.dualstack)?(?:[.-][a-z]+(?:-[a-z]+)+-[0-9]+)?\.amazonaws\.com(?:\.cn)?|` +
	`s3(?:\.[a-z0-9-]+)?\.(?:backblazeb2|wasabisys)\.com|[a-z0-9]+\.digitaloceanspaces\.com|storage\.googleapis\.com)$`)

// parseURL does not quote the URL in its error, because it may contain a credential.
func (s S3) parseURL() (*bucket, error) {
	u, err := url.Parse(s.URL)
	if err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" {
		return nil, errors.New("must have the form https://HOST/BUCKET or https://HOST/BUCKET/PREFIX, with the S3 endpoint as the host")
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("must have no credentials, query or fragment; set accessKeyIDFile and secretAccessKeyFile")
	}
	name, prefix, _ := strings.Cut(strings.Trim(u.Path, "/"), "/")
	match := virtualHostPattern.FindStringSubmatch(u.Host)
	if match != nil {
		name = match[1]
		prefix = strings.Trim(u.Path, "/")
		u.Host = match[2]
	}
	if s3utils.CheckValidBucketName(name) != nil {
		return nil, errors.New("must have the name of a bucket after the host, as in https://HOST/BUCKET")
	}
	if prefix != "" {
		prefix += "/"
	}
	return &bucket{endpoint: u, name: name, prefix: prefix, isInHost: match != nil}, nil
}

// MayBeSameS3 reports whether two URLs may lead to the same files. It ignores the endpoints, because a store can have any number
// of names and addresses. A prefix inside another one has files of its own, because List does not descend.
func MayBeSameS3(url, otherURL string) bool {
	a, errA := S3{URL: url}.parseURL()
	b, errB := S3{URL: otherURL}.parseURL()
	return errA == nil && errB == nil && strings.EqualFold(path.Join(a.name, a.prefix), path.Join(b.name, b.prefix))
}

// connect sends no request, so each of its errors is one of the settings.
func (s S3) connect() (_ *bucket, err error) {
	defer func() {
		if err != nil {
			err = refusedError{err}
		}
	}()
	b, err := s.parseURL()
	if err != nil {
		return nil, err
	}
	id, idErr := secretfile.ReadToken(s.AccessKeyIDFile)
	secret, secretErr := secretfile.ReadToken(s.SecretAccessKeyFile)
	roots, rootsErr := s.readRoots()
	err = errors.Join(nameField("accessKeyIDFile", idErr), nameField("secretAccessKeyFile", secretErr), nameField("caFile", rootsErr))
	if err != nil {
		return nil, err
	}
	if b.credentials, err = matchCredentials(string(id), string(secret)); err != nil {
		return nil, err
	}
	b.transport = newTransport(&tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots})
	lookup := minio.BucketLookupAuto
	if b.isInHost && !strings.Contains(b.name, ".") { // A wildcard certificate covers only one label.
		lookup = minio.BucketLookupDNS
	}
	b.client, err = minio.NewCore(b.endpoint.Host, &minio.Options{
		Creds:        credentials.NewStaticV4(string(id), string(secret), ""),
		Secure:       b.endpoint.Scheme == "https",
		Region:       s.Region,
		Transport:    b.transport,
		MaxRetries:   maxAttempts,
		BucketLookup: lookup,
	})
	if err != nil {
		return nil, err
	}
	// minio-go would switch any endpoint of AWS to dual-stack, which a firewall or a proxy may not admit.
	b.client.SetS3EnableDualstack(strings.Contains(b.endpoint.Host, ".dualstack."))
	return b, nil
}

// nameField adds the field of the configuration to an error, which may omit the name of the file.
func nameField(field string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", field, err)
}

// readRoots returns nil if the system's certificates suffice.
func (s S3) readRoots() (*x509.CertPool, error) {
	if s.CAFile == "" {
		return nil, nil
	}
	data, err := secretfile.ReadPublic(s.CAFile)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(data) {
		return nil, fmt.Errorf("%s contains no PEM certificate", s.CAFile)
	}
	return roots, nil
}

// Put implements Store. It needs only the permission to write.
//
// The file is sent in one request, so a killed process leaves no parts behind that only the bucket's owner could remove.
// The store checks it against the header Content-MD5, and usually confirms that hash in the ETag
// (https://docs.aws.amazon.com/AmazonS3/latest/API/API_PutObject.html).
func (s S3) Put(ctx context.Context, name string, source Source) error {
	b, err := s.connect()
	if err != nil {
		return err
	}
	return b.put(ctx, name, source.File, source)
}

// Probe makes the requests of a copy with a small file, which it removes again if it may. It needs only the permission to write.
func (s S3) Probe(ctx context.Context, name string) error {
	// The list comes first, so that the repetitions of a test that fails here leave no files.
	if _, err := s.List(ctx); err != nil && !errors.Is(err, ErrDenied) {
		return err
	}
	b, err := s.connect()
	if err != nil {
		return err
	}
	data := []byte("perch has written this file to test its access. It is not a backup, and may be deleted.\n")
	md5Hash, sha256Hash := md5.Sum(data), sha256.Sum256(data) //nolint:gosec // See the import.
	source := Source{SizeBytes: int64(len(data)), MD5: md5Hash[:], SHA256: sha256Hash[:]}
	if err = b.put(ctx, name, bytes.NewReader(data), source); !errors.Is(err, ErrRefused) { // A failed upload may have arrived.
		_ = b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}) //nolint:errcheck // A copy does not need that.
	}
	return err
}

// put uploads content, which has the size and the hashes in source.
func (b *bucket) put(ctx context.Context, name string, content io.ReaderAt, source Source) error {
	// The hash is signed as a whole, because not every store accepts a body in signed chunks.
	options := minio.PutObjectOptions{ContentType: "application/octet-stream", DisableContentSha256: true}
	info, err := b.client.PutObject(ctx, b.name, b.prefix+name, io.NewSectionReader(content, 0, source.SizeBytes), source.SizeBytes,
		base64.StdEncoding.EncodeToString(source.MD5), hex.EncodeToString(source.SHA256), options)
	if err != nil {
		return b.simplifyBucketError(err, name)
	}
	// The ETag of an object that the store encrypts need not be its MD5.
	if strings.EqualFold(info.ETag, hex.EncodeToString(source.MD5)) || b.transport.isEncryptedAtRest.Load() {
		return nil
	}
	// Some stores and gateways have ETags of their own, which may even look like an MD5 hash, so only the content can tell.
	switch err := b.compare(ctx, name, source); {
	case err == nil, errors.Is(err, ErrCorrupt):
		return err
	case md5Pattern.MatchString(info.ETag):
		return fmt.Errorf("the checksum that the store has returned differs from that of the file; "+
			"if its ETags are not MD5 hashes, let the credentials read the copy (s3:GetObject): %w", err)
	case errors.Is(err, ErrDenied): // With credentials that may only write, the store's check of Content-MD5 has to do.
		return nil
	default:
		return fmt.Errorf("read the copy back: %w", err)
	}
}

var md5Pattern = regexp.MustCompile(`^[0-9a-fA-F]{32}$`)

// compare reads an object, and returns ErrCorrupt if it differs from source.
func (b *bucket) compare(ctx context.Context, name string, source Source) error {
	content, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return b.simplifyError(err, name)
	}
	defer content.Close() //nolint:errcheck // The object is only read.
	hash := sha256.New()
	if _, err := io.Copy(hash, io.LimitReader(content, source.SizeBytes+1)); err != nil {
		return err
	}
	if !bytes.Equal(hash.Sum(nil), source.SHA256) {
		return ErrCorrupt
	}
	return nil
}

// List implements Store.
func (s S3) List(ctx context.Context) (entries []Entry, err error) {
	b, err := s.connect()
	if err != nil {
		return nil, err
	}
	for object := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix}) {
		if object.Err != nil {
			return nil, b.simplifyBucketError(object.Err, "")
		}
		if len(entries) == maxEntries {
			return nil, fmt.Errorf("it has more than %d objects; give the backups a prefix of their own", maxEntries)
		}
		entries = append(entries, Entry{Name: strings.TrimPrefix(object.Key, b.prefix), SizeBytes: object.Size})
	}
	return entries, context.Cause(ctx)
}

// Open implements Store.
func (s S3) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	b, err := s.connect()
	if err != nil {
		return nil, err
	}
	content, _, _, err := b.client.GetObject(ctx, b.name, b.prefix+name, minio.GetObjectOptions{})
	return content, b.simplifyError(err, name)
}

// Remove implements Store. It never removes a version, because versioning is the operator's protection against a deletion.
func (s S3) Remove(ctx context.Context, name string) error {
	b, err := s.connect()
	if err != nil {
		return err
	}
	if err := b.client.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}); err != nil {
		return b.simplifyError(err, name)
	}
	if b.transport.hasKeptVersion.Load() && !b.expiresVersions(ctx, b.prefix+name) {
		return ErrVersionKept
	}
	return nil
}

// expiresVersions reports whether a lifecycle rule is known to remove the noncurrent versions of an object.
func (b *bucket) expiresVersions(ctx context.Context, key string) bool {
	config, err := b.client.GetBucketLifecycle(ctx, b.name)
	return err == nil && slices.ContainsFunc(config.Rules, func(rule lifecycle.Rule) bool {
		filter := rule.RuleFilter
		hasTags := !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0
		coversKey := !hasTags && strings.HasPrefix(key, cmp.Or(rule.Prefix, filter.Prefix, filter.And.Prefix))
		// Each backup has a name of its own, so a rule that spares an object's newest versions removes none.
		expiration := rule.NoncurrentVersionExpiration
		return rule.Status == "Enabled" && coversKey && expiration.NoncurrentDays > 0 && expiration.NewerNoncurrentVersions == 0
	})
}
