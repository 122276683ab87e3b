package cluster

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// Balancer passes TCP connections on to the API servers that say that they are ready, in turn. It asks each twice a second. One that is not ready twice
// running gets no more of them, and those that it has are cut, so that clients find another.
type Balancer struct {
	listener net.Listener
	cancel   context.CancelFunc
	checks   sync.WaitGroup
	group    sync.WaitGroup

	mutex    sync.Mutex
	backends []*backend
	next     int
}

type backend struct {
	address string
	ready   bool
	misses  int               // running
	open    map[net.Conn]bool // to it
}

const (
	askEvery = 500 * time.Millisecond
	askFor   = 2 * time.Second
	misses   = 2
)

func startBalancer(listen string, addresses []string) (*Balancer, error) {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := &Balancer{listener: listener, cancel: cancel}
	for _, address := range addresses {
		one := &backend{address: address, open: map[net.Conn]bool{}}
		b.backends = append(b.backends, one)
		b.checks.Go(func() { b.check(ctx, one) })
	}
	b.group.Go(b.accept)
	return b, nil
}

// check asks a backend until ctx is done. /readyz may be asked by anybody.
func (b *Balancer) check(ctx context.Context, one *backend) {
	client := &http.Client{Timeout: askFor, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+one.address+"/readyz", nil)
		if err != nil {
			panic(err) // the address is ours
		}
		response, err := client.Do(request)
		if err == nil {
			response.Body.Close() //nolint:errcheck // nothing was read of it
		}
		b.mark(one, err == nil && response.StatusCode == http.StatusOK)
		if !sleep(ctx, askEvery) {
			return
		}
	}
}

func (b *Balancer) mark(one *backend, ready bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if ready {
		one.misses = 0
	} else {
		one.misses++
	}
	one.ready = ready || one.ready && one.misses < misses
	if !one.ready {
		for connection := range one.open {
			connection.Close() //nolint:errcheck // it is cut
		}
	}
}

func (b *Balancer) accept() {
	for {
		client, err := b.listener.Accept()
		if err != nil {
			return // it is closed
		}
		b.group.Go(func() { b.pass(client) })
	}
}

// pass connects a client to the next ready backend that takes it.
func (b *Balancer) pass(client net.Conn) {
	defer client.Close() //nolint:errcheck // either side is done
	for range b.backends {
		one := b.pick()
		if one == nil {
			return
		}
		server, err := net.DialTimeout("tcp", one.address, time.Second)
		if err != nil {
			continue
		}
		b.join(one, client, server)
		return
	}
}

func (b *Balancer) pick() *backend {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	for range b.backends {
		b.next++
		if one := b.backends[b.next%len(b.backends)]; one.ready {
			return one
		}
	}
	return nil
}

func (b *Balancer) join(one *backend, client, server net.Conn) {
	b.mutex.Lock()
	ready := one.ready
	one.open[server] = true
	b.mutex.Unlock()
	if !ready { // any more
		server.Close() //nolint:errcheck // it is cut, as those before it
	}
	done := make(chan struct{}, 2)
	copy := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.(*net.TCPConn).CloseWrite()
		done <- struct{}{}
	}
	go copy(server, client)
	go copy(client, server)
	<-done         // HTTP has no use for half a connection
	client.Close() //nolint:errcheck // this ends the other copy
	server.Close() //nolint:errcheck // likewise
	<-done
	b.mutex.Lock()
	delete(one.open, server)
	b.mutex.Unlock()
}

// Ready are the addresses of the API servers that it passes connections on to now.
func (b *Balancer) Ready() []string {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	var ready []string
	for _, one := range b.backends {
		if one.ready {
			ready = append(ready, one.address)
		}
	}
	return ready
}

func (b *Balancer) stop() {
	b.cancel()
	b.listener.Close() //nolint:errcheck // it is gone either way
	b.checks.Wait()
	for _, one := range b.backends {
		for range misses {
			b.mark(one, false)
		}
	}
	b.group.Wait()
}
