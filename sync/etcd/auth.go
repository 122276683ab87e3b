package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/shell"
)

// AuthError means that etcd has authentication enabled, and does not let perch take a snapshot. That needs a user with the
// role root (server/etcdserver/api/v3rpc/maintenance.go), whose name is the common name of the client certificate.
type AuthError struct {
	// User is empty if etcd has not taken a name from a certificate.
	User string
}

func (e *AuthError) Error() string { return e.Problem() + "; " + e.Fix() }

// Unwrap returns the error for all denials.
func (e *AuthError) Unwrap() error { return errAccessDenied }

// Problem describes the error without its fix.
func (e *AuthError) Problem() string {
	if e.User == "" {
		return "etcd has authentication enabled, and gets no user name from perch"
	}
	return fmt.Sprintf("etcd has authentication enabled, and lets only users with the role root take snapshots, but perch's certificate is for %q", e.User)
}

// Fix says how to give perch access.
func (e *AuthError) Fix() string {
	if e.User == "" {
		return "start etcd with TLS and --client-cert-auth=true, and give perch a client certificate whose common name is a user with the role root"
	}
	return fmt.Sprintf("as etcd's root user, run `etcdctl user add %[1]s --no-password` unless that user exists, and `etcdctl user grant-role %[1]s root`", shell.Quote(e.User))
}

// errNoUser means that a request has carried no user name.
var errNoUser = fmt.Errorf("%w: %s", errAccessDenied, rpctypes.ErrorDesc(rpctypes.ErrGRPCUserEmpty))

// classifyDenial returns an error that wraps errAccessDenied if etcd has denied a request, and otherwise nil. etcd has other
// codes for a missing and an unknown user than for a missing permission (api/v3rpc/rpctypes/error.go).
func classifyDenial(response *status.Status) error {
	hasDenialCode := slices.Contains([]codes.Code{codes.PermissionDenied, codes.Unauthenticated}, response.Code())
	switch {
	case errors.Is(response.Err(), rpctypes.ErrGRPCUserEmpty):
		return errNoUser
	case hasDenialCode, errors.Is(response.Err(), rpctypes.ErrGRPCUserNotFound):
		return fmt.Errorf("%w: %s", errAccessDenied, response.Message())
	default:
		return nil
	}
}

// explainDenial replaces a denial with an AuthError, and returns any other error unchanged.
func (k dialer) explainDenial(err error) error {
	const maxUserBytes = 64 // This is the limit of a common name (RFC 5280, ub-common-name).
	switch {
	case !errors.Is(err, errAccessDenied):
		return err
	case errors.Is(err, errNoUser), len(k.certificates) == 0, k.certificates[0].Leaf == nil:
		return &AuthError{}
	default:
		return &AuthError{User: sanitize.Text(k.certificates[0].Leaf.Subject.CommonName, maxUserBytes)}
	}
}

// CheckSnapshotAccess returns an AuthError if the Source denies snapshots. It requests one, and ends it after the first chunk.
func (s ClusterStatus) CheckSnapshotAccess(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return s.source.dialer.explainDenial(s.source.dialer.call(ctx, s.source.endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		stream, err := etcdserverpb.NewMaintenanceClient(conn).Snapshot(ctx, &etcdserverpb.SnapshotRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}))
}
