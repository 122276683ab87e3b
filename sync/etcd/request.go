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

// These errors classify why a member did not respond. Any other error was returned by the member itself.
var (
	// errNotListening means that the member's host refused the connection.
	errNotListening = errors.New("not listening")
	// errTLS means that one side rejected the other's certificate, or that only one side uses TLS.
	errTLS = errors.New("TLS handshake failed")
	// errNoResponse means that the member did not respond in time.
	errNoResponse = errors.New("no response")
	// errAccessDenied means that the client is not authorized.
	errAccessDenied = errors.New("access denied")
	// errUnreachable means that there is no network path to or from the member's host.
	errUnreachable = errors.New("unreachable")
)

// headStart is how long a member may take to respond before the next one is asked as well. A step of the search for a key
// has two seconds, and must get past several members that hang.
const headStart = 250 * time.Millisecond

// requestFunc sends a request to a member.
type requestFunc func(context.Context, grpc.ClientConnInterface) error

// call connects to the member at endpoint and invokes request. The returned error classifies the failure.
func (k dialer) call(ctx context.Context, endpoint string, request requestFunc) error {
	c, err := k.open(endpoint)
	if err != nil {
		return err
	}
	defer c.close()
	return c.call(ctx, request)
}

// connection leads to one member. The first request begins to establish it, which continues if that request is canceled.
type connection struct {
	dialer   dialer
	url      *url.URL
	recorder *errorRecorder
	// conn is nil for an in-process member.
	conn *grpc.ClientConn
}

func (k dialer) open(endpoint string) (*connection, error) {
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, err
	}
	c := &connection{dialer: k, url: u}
	if k.connect != nil {
		return c, nil
	}
	c.recorder = &errorRecorder{TransportCredentials: insecure.NewCredentials(), dialContext: k.dial}
	if u.Scheme == "https" {
		c.recorder.TransportCredentials = credentials.NewTLS(k.tlsConfig(u.Hostname()))
	}
	c.conn, err = grpc.NewClient("passthrough:///"+u.Host, grpc.WithTransportCredentials(c.recorder),
		grpc.WithContextDialer(c.recorder.dial), grpc.WithNoProxy(), grpc.WithDisableServiceConfig())
	return c, err
}

func (c *connection) close() {
	if c.conn != nil {
		_ = c.conn.Close() // A close error loses no data.
	}
}

// call invokes request. The returned error classifies the failure.
func (c *connection) call(ctx context.Context, request requestFunc) error {
	if c.conn == nil {
		conn, err := c.dialer.connect(c.url.Host)
		if err != nil {
			return fmt.Errorf("%s: %w: %w", c.url, errNotListening, err)
		}
		return request(ctx, conn)
	}
	err := request(ctx, c.conn)
	if err == nil {
		return nil
	}
	cause := c.recorder.classify(err)
	if errors.Is(cause, errNoResponse) {
		if alert := c.dialer.probeTLS(ctx, c.url); alert != nil {
			cause = fmt.Errorf("%w: %w", errTLS, alert)
		}
	}
	return fmt.Errorf("%s: %w", c.url, cause)
}

// probeTLS returns the TLS error at a URL where gRPC got no response, or nil. In TLS 1.3, a server rejects a client
// certificate only after the handshake. A client that writes first, as gRPC does, may see a closed connection before it
// reads the alert.
func (k dialer) probeTLS(ctx context.Context, u *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := k.dial(ctx, "tcp", u.Host)
	if err != nil {
		return nil // A dial error is not a TLS error.
	}
	defer conn.Close() //nolint:errcheck // A close error loses no data.
	if u.Scheme == "http" {
		err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx) //nolint:gosec // The certificate need not be verified because no data is sent.
		if err == nil || isTLSAlert(err) {
			return errors.New("the server uses TLS, but the URL starts with http://")
		}
		return nil
	}
	// Closing ends the read, which must not delay the caller once another member has responded.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err = tls.Client(conn, k.tlsConfig(u.Hostname())).Read(make([]byte, 1)); isTLSAlert(err) {
		return err
	}
	return nil
}

// isTLSAlert reports whether err is a TLS alert sent by the peer.
func isTLSAlert(err error) bool {
	opErr, ok := errors.AsType[*net.OpError](err)
	return ok && opErr.Op == "remote error"
}

func (k dialer) getStatus(ctx context.Context, endpoint string) (*etcdserverpb.StatusResponse, error) {
	var response *etcdserverpb.StatusResponse
	err := k.call(ctx, endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		response, err = etcdserverpb.NewMaintenanceClient(conn).Status(ctx, &etcdserverpb.StatusRequest{})
		return err
	})
	return response, err
}

// listMembers returns the member list from the member at endpoint. A linearizable list is confirmed by a quorum;
// otherwise it is the member's local view.
func (k dialer) listMembers(ctx context.Context, endpoint string, linearizable bool) ([]*etcdserverpb.Member, error) {
	var response *etcdserverpb.MemberListResponse
	err := k.call(ctx, endpoint, func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
		response, err = etcdserverpb.NewClusterClient(conn).MemberList(ctx, &etcdserverpb.MemberListRequest{Linearizable: linearizable})
		return err
	})
	return response.GetMembers(), err
}

// errorRecorder records dial and handshake errors, which gRPC reports only as text.
type errorRecorder struct {
	credentials.TransportCredentials
	dialContext func(ctx context.Context, network, address string) (net.Conn, error)

	mutex                 sync.Mutex
	dialErr, handshakeErr error
}

func (w *errorRecorder) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := w.dialContext(ctx, "tcp", address)
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.dialErr = err
	w.handshakeErr = nil
	return conn, err
}

func (w *errorRecorder) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secure, info, err := w.TransportCredentials.ClientHandshake(ctx, authority, conn)
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.handshakeErr = err
	return secure, info, err
}

func (w *errorRecorder) Clone() credentials.TransportCredentials { return w }

// classify wraps a gRPC error in the sentinel error that describes its cause.
func (w *errorRecorder) classify(err error) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	rpcStatus, isRPCError := status.FromError(err)
	switch {
	case !isRPCError:
		return err
	case errors.Is(w.dialErr, syscall.ECONNREFUSED):
		return fmt.Errorf("%w: %w", errNotListening, w.dialErr)
	case w.dialErr != nil:
		return fmt.Errorf("%w: %w", errUnreachable, w.dialErr)
	case w.handshakeErr != nil && isHandshakeRejected(w.handshakeErr):
		return fmt.Errorf("%w: %w", errTLS, w.handshakeErr)
	case strings.Contains(rpcStatus.Message(), "remote error: tls: "):
		return fmt.Errorf("%w: %s", errTLS, rpcStatus.Message())
	}
	if denial := classifyDenial(rpcStatus); denial != nil {
		return denial
	}
	switch rpcStatus.Code() {
	case codes.DeadlineExceeded, codes.Canceled:
		return errNoResponse
	case codes.Unavailable:
		return fmt.Errorf("%w: %s", errNoResponse, rpcStatus.Message())
	}
	return errors.New(rpcStatus.Message())
}

// isHandshakeRejected reports whether either side rejected the TLS handshake, as opposed to not completing it.
func isHandshakeRejected(err error) bool {
	return isTLSAlert(err) || errors.As(err, new(tls.RecordHeaderError)) || errors.As(err, new(*tls.CertificateVerificationError))
}
