package etcd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/internal/wait"
)

// idleTimeout is how long an unused connection stays open. It outlasts the pause between two steps of a search.
const idleTimeout = time.Minute

// connectionPool keeps connections between the requests of a search, including those that are still being established.
// A search runs in short steps, none of which might otherwise last long enough to connect.
type connectionPool struct {
	// timeout limits each request, and how long a connection is kept without a response.
	timeout time.Duration

	mutex sync.Mutex
	idle  map[route]*pooledConnection
	// preferred is the route that has responded last.
	preferred route
}

// route identifies an endpoint together with the client certificate for it.
type route struct{ endpoint, certificate string }

func (a localMember) route() route {
	r := route{endpoint: a.endpoint}
	if len(a.dialer.certificates) > 0 {
		r.certificate = string(a.dialer.certificates[0].Certificate[0])
	}
	return r
}

type pooledConnection struct {
	*connection
	// silentSince is the start of the first request after the last response. It is zero if there is no such request.
	silentSince time.Time
	idleTimer   *time.Timer
}

// callAny sends a read to the members until one responds, and returns that response. It starts with the member that has
// responded last.
func callAny[T any](
	ctx context.Context, p *connectionPool, members []localMember, read func(context.Context, grpc.ClientConnInterface) (T, error),
) (response T, err error) {
	members = p.sortByPreference(members)
	responses := make([]T, len(members))
	first, errs := wait.First(ctx, len(members), headStart, func(ctx context.Context, i int) error {
		return p.call(ctx, members[i], func(ctx context.Context, conn grpc.ClientConnInterface) (err error) {
			ctx, cancel := context.WithTimeout(ctx, p.timeout)
			defer cancel()
			responses[i], err = read(ctx, conn)
			return err
		})
	})
	if first < 0 {
		return response, errors.Join(errs...)
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.preferred = members[first].route()
	return responses[first], nil
}

// sortByPreference returns the members from the preferred one on, followed by those that precede it.
func (p *connectionPool) sortByPreference(members []localMember) []localMember {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	i := max(0, slices.IndexFunc(members, func(m localMember) bool { return m.route() == p.preferred }))
	return slices.Concat(members[i:], members[:i])
}

// call is like dialer.call, but keeps the connection unless it has failed or has long been silent. A new one has the
// current certificates, and may reach another member behind a load balancer.
func (p *connectionPool) call(ctx context.Context, member localMember, request requestFunc) error {
	c := p.take(member.route())
	if c == nil {
		opened, err := member.dialer.open(member.endpoint)
		if err != nil {
			return err
		}
		c = &pooledConnection{connection: opened}
	}
	if c.silentSince.IsZero() {
		c.silentSince = time.Now()
	}
	err := c.call(ctx, request)
	if err == nil {
		c.silentSince = time.Time{}
	}
	mayStillRespond := errors.Is(err, errNoResponse) && time.Since(c.silentSince) < p.timeout
	if err == nil || mayStillRespond {
		p.put(member.route(), c)
	} else {
		c.close()
	}
	return err
}

// take removes a connection from the pool. It returns nil if there is none.
func (p *connectionPool) take(r route) *pooledConnection {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	c := p.idle[r]
	if c != nil {
		c.idleTimer.Stop()
		delete(p.idle, r)
	}
	return c
}

// put keeps a connection for idleTimeout, unless the pool already has one for the route.
func (p *connectionPool) put(r route, c *pooledConnection) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if p.idle[r] != nil {
		c.close()
		return
	}
	p.idle[r] = c
	c.idleTimer = time.AfterFunc(idleTimeout, func() {
		if unused := p.take(r); unused != nil {
			unused.close()
		}
	})
}
