package kubeapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
)

// ErrKMSFailing means that an API server cannot use one of its KMS plugins.
var ErrKMSFailing = errors.New("the API server's check of its KMS providers fails")

// CheckKMS returns nil if an API server's KMS plugins work, and ErrKMSFailing if one does not. Any other error means that this is
// unknown. The checks are named kms-providers or kms-provider-N (k8s.io/apiserver/pkg/server/options/encryptionconfig), and the
// default roles allow only the list of all checks.
func (c Client) CheckKMS(ctx context.Context) error {
	var checks rawResponse
	switch err := c.Get(ctx, "/readyz?verbose", &checks); {
	case bytes.Contains(checks.body, []byte("[-]kms-provider")):
		return ErrKMSFailing
	case bytes.Contains(checks.body, []byte("[+]kms-provider")):
		return nil
	default:
		return cmp.Or(err, errors.New("the API server lists no check of a KMS provider"))
	}
}
