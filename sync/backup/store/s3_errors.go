package store

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// maxMessageBytes leaves room for a denial by AWS, which names a user, an action, a resource and a policy.
const maxMessageBytes = 600

// refusedError marks an error as ErrRefused, without a change of its text.
type refusedError struct{ error }

func (e refusedError) Unwrap() []error { return []error{e.error, ErrRefused} }

// simplifyBucketError is like simplifyError for a request that needs no existing object. If the store misses one nonetheless,
// it has taken the bucket from the host name, and the name of the bucket for that of an object.
func (b *bucket) simplifyBucketError(err error, name string) error {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok && response.Code == minio.NoSuchKey {
		return refusedError{errors.New("the host name seems to include the bucket; " +
			"write s3.url as https://HOST/BUCKET/PREFIX, with only the S3 endpoint as the host")}
	}
	return b.simplifyError(err, name)
}

// simplifyError removes the name of the object from an error, so that a lasting failure keeps its message. It also makes
// the store's text safe to publish, and marks a refusal.
func (b *bucket) simplifyError(err error, name string) error {
	if err == nil {
		return nil
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	simplified := err
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		simplified = b.describeResponse(response, name)
	} else if text := b.cleanText(err.Error()); text != err.Error() { // net/http quotes a malformed response.
		simplified = errors.New(text)
	}
	if isRefusal(err) {
		return refusedError{simplified}
	}
	return simplified
}

func (b *bucket) describeResponse(response minio.ErrorResponse, name string) error {
	if name != "" {
		response.Message = strings.ReplaceAll(response.Message, name, "*")
	}
	reason := b.cleanText(response.Message)
	switch {
	case response.Code == minio.EntityTooLarge:
		return errors.New("the backup exceeds the store's size limit for one upload (EntityTooLarge); " +
			"raise that limit above the size that `perch etcd backups` shows, or use a directory as the destination")
	case response.StatusCode == http.StatusRequestEntityTooLarge:
		return errors.New("the backup exceeds the size limit for one request (status 413), probably that of a proxy or a CDN in front of the store; " +
			"raise that limit above the size that `perch etcd backups` shows (client_max_body_size in nginx), or set s3.url to an address that bypasses the proxy")
	case response.Code != minio.AccessDenied || response.StatusCode != http.StatusForbidden:
		return errors.New(sanitize.Text(b.cleanText(response.Code)+": "+reason, maxMessageBytes))
	case strings.HasPrefix("Access Denied.", reason): // Most stores only repeat the code.
		return ErrDenied
	default:
		return fmt.Errorf("%w: %s", ErrDenied, reason)
	}
}

// cleanText limits a store's text, and removes the credentials from it. Stores repeat an access key ID that they do not know,
// which is the secret if the two files are swapped.
func (b *bucket) cleanText(text string) string {
	text = sanitize.Text(text, len(text)) // An invisible character must not hide a credential.
	return sanitize.Message(b.credentials.ReplaceAllString(text, "[credential]"), maxMessageBytes)
}

// matchCredentials returns a pattern for the given values, in any case and also as they appear in a URL.
func matchCredentials(values ...string) (*regexp.Regexp, error) {
	var forms []string
	for _, value := range values {
		value = strings.ToValidUTF8(value, "\uFFFD")
		forms = append(forms, regexp.QuoteMeta(value), regexp.QuoteMeta(url.QueryEscape(value)))
	}
	slices.SortFunc(forms, func(a, b string) int { return len(b) - len(a) }) // One value may start with the other.
	pattern, err := regexp.Compile("(?i)" + strings.Join(forms, "|"))
	if err != nil { // That error would quote the credentials.
		return nil, errors.New("the credentials are too long")
	}
	return pattern, nil
}

// temporaryCodes lists the errors with a status below 500 that can end without a change of the settings
// (https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html).
var temporaryCodes = []string{
	"BadDigest", "ConditionalRequestConflict", "IncompleteBody", "OperationAborted", "RequestTimeTooSkewed", "RequestTimeout",
	"SlowDown", "XAmzContentSHA256Mismatch",
}

// isRefusal reports whether a request would fail again with the same settings.
func isRefusal(err error) bool {
	response, isResponse := errors.AsType[minio.ErrorResponse](err)
	if !isResponse {
		isUntrusted := errors.As(err, new(*tls.CertificateVerificationError))
		return isUntrusted || errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(tls.RecordHeaderError))
	}
	switch status := response.StatusCode; {
	case status == http.StatusRequestTimeout, status == http.StatusTooManyRequests, slices.Contains(temporaryCodes, response.Code):
		return false
	default:
		return status >= http.StatusMultipleChoices && status < http.StatusInternalServerError
	}
}
