package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// Why a member gives no answer. Any other error is the member's own.
var (
	errRefused     = errors.New("nothing listens")     // its machine says so
	errDistrust    = errors.New("it is not trusted")   // one does not accept the other's certificate, or they do not speak TLS both
	errSilent      = errors.New("it does not answer")  // or not in time
	errClosed      = errors.New("it does not let in")  // the client lacks the right
	errUnreachable = errors.New("it is not reachable") // no way to its machine, or back
)

// ask connects to one member at one URL, and calls do. The error says why there was no answer.
func (k keys) ask(ctx context.Context, at string, do func(context.Context, grpc.ClientConnInterface) error) error {
	u, err := url.Parse(at)
	if err != nil {
		return err
	}
	if k.connect != nil {
		conn, err := k.connect(u.Host)
		if err != nil {
			return fmt.Errorf("%s: %w: %w", at, errRefused, err)
		}
		return do(ctx, conn)
	}
	seen := &witness{TransportCredentials: insecure.NewCredentials(), reach: k.dial}
	if u.Scheme == "https" {
		seen.TransportCredentials = credentials.NewTLS(k.config(u.Hostname()))
	}
	conn, err := grpc.NewClient("passthrough:///"+u.Host, grpc.WithTransportCredentials(seen), grpc.WithContextDialer(seen.dial), grpc.WithNoProxy(), grpc.WithDisableServiceConfig())
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // nothing is lost
	err = do(ctx, conn)
	if err == nil {
		return nil
	}
	why := seen.why(err)
	if errors.Is(why, errSilent) {
		if alert := k.rejected(ctx, u); alert != nil {
			why = fmt.Errorf("%w: %w", errDistrust, alert)
		}
	}
	return fmt.Errorf("%s: %w", at, why)
}

// rejected returns the TLS error at a URL where gRPC got no answer, or nil. In TLS 1.3 a server rejects a client certificate only after the handshake. A
// client that writes first, as gRPC does, may see a closed connection before it reads the alert.
func (k keys) rejected(ctx context.Context, u *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := k.dial(ctx, "tcp", u.Host)
	if err != nil {
		return nil // that is another matter
	}
	defer conn.Close()      //nolint:errcheck // nothing is lost
	if u.Scheme == "http" { // its certificate is not looked at: nothing is sent to it
		err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx)
		if err == nil || alerted(err) {
			return errors.New("it speaks TLS, and was asked at http://")
		}
		return nil
	}
	if end, _ := ctx.Deadline(); conn.SetDeadline(end) == nil {
		_, err = tls.Client(conn, k.config(u.Hostname())).Read(make([]byte, 1))
	}
	if alerted(err) {
		return err
	}
	return nil
}

// alerted reports whether the peer has sent a TLS alert.
func alerted(err error) bool {
	remote, is := errors.AsType[*net.OpError](err)
	return is && remote.Op == "remote error"
}

func (k keys) statusOf(ctx context.Context, at string) (*etcdserverpb.StatusResponse, error) {
	var answer *etcdserverpb.StatusResponse
	err := k.ask(ctx, at, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		answer, err = etcdserverpb.NewMaintenanceClient(conn).Status(ctx, &etcdserverpb.StatusRequest{})
		return err
	})
	return answer, err
}

// membersAt asks the member at a URL who the members are: by its own account, or by what a quorum agrees on.
func (k keys) membersAt(ctx context.Context, at string, agreed bool) ([]*etcdserverpb.Member, error) {
	var answer *etcdserverpb.MemberListResponse
	err := k.ask(ctx, at, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		answer, err = etcdserverpb.NewClusterClient(conn).MemberList(ctx, &etcdserverpb.MemberListRequest{Linearizable: agreed})
		return err
	})
	return answer.GetMembers(), err
}

// witness records the errors of dialling and of the handshake, which gRPC only reports as text.
type witness struct {
	credentials.TransportCredentials
	reach func(ctx context.Context, network, address string) (net.Conn, error)

	mutex             sync.Mutex
	dialed, handshake error
}

func (w *witness) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := w.reach(ctx, "tcp", address)
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.dialed, w.handshake = err, nil
	return conn, err
}

func (w *witness) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secure, info, err := w.TransportCredentials.ClientHandshake(ctx, authority, conn)
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.handshake = err
	return secure, info, err
}

func (w *witness) Clone() credentials.TransportCredentials { return w }

func (w *witness) why(err error) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	said, rpc := status.FromError(err)
	switch {
	case !rpc:
		return err
	case errors.Is(w.dialed, syscall.ECONNREFUSED):
		return fmt.Errorf("%w: %w", errRefused, w.dialed)
	case w.dialed != nil:
		return fmt.Errorf("%w: %w", errUnreachable, w.dialed)
	case w.handshake != nil && distrust(w.handshake):
		return fmt.Errorf("%w: %w", errDistrust, w.handshake)
	case strings.Contains(said.Message(), "remote error: tls: "):
		return fmt.Errorf("%w: %s", errDistrust, said.Message())
	}
	switch said.Code() {
	case codes.PermissionDenied, codes.Unauthenticated:
		return fmt.Errorf("%w: %s", errClosed, said.Message())
	case codes.DeadlineExceeded, codes.Canceled:
		return errSilent
	case codes.Unavailable:
		return fmt.Errorf("%w: %s", errSilent, said.Message())
	}
	return errors.New(said.Message())
}

// distrust tells a handshake that was refused, by either side, from one that was not finished.
func distrust(err error) bool {
	return alerted(err) || errors.As(err, new(tls.RecordHeaderError)) || errors.As(err, new(*tls.CertificateVerificationError))
}
