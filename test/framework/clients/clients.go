// Package clients measures what the clients of a Kubernetes API experience.
//
// Four kinds of client each send a request every 150 ms, regardless of whether earlier requests have finished. A stall
// therefore counts once for every request that it delays.
package clients

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	requestInterval = 150 * time.Millisecond
	requestTimeout  = 30 * time.Second
)

// These are the names of the clients.
const (
	// NewConnections writes through the load balancer, with a new connection for each request and no retries.
	NewConnections = "new connections"
	// ClientGo alternates writes and reads with client-go's connection handling and retries.
	ClientGo = "client-go"
	// Informer writes with client-go. Its request ends when an informer has delivered the object.
	Informer = "informer"
	// Service is like NewConnections, but connects to a random endpoint of the kubernetes Service, as kube-proxy does for
	// a Pod.
	Service = "Service"
)

// Recorder runs the clients and records their requests.
type Recorder struct {
	started time.Time

	stopSending  context.CancelFunc
	stopWatching context.CancelFunc
	senders      sync.WaitGroup
	watchers     sync.WaitGroup

	leaders *leaderWatcher

	mutex    sync.Mutex
	requests []Request
}

// Start starts the clients with the credentials and the server of a kubeconfig. The caller must call Stop unless Start
// returns an error.
func Start(ctx context.Context, kubeconfig string) (*Recorder, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("load kubeconfig: %w", err)
	}
	config.QPS = -1 // The default limit of 5 requests per second would delay requests in the client.
	config.WarningHandler = rest.NoWarnings{}

	r := &Recorder{}
	watchCtx, stopWatching := context.WithCancel(ctx)
	r.stopWatching = stopWatching
	senders, err := r.newSenders(watchCtx, config)
	if err != nil {
		stopWatching()
		r.watchers.Wait()
		return nil, err
	}
	sendCtx, stopSending := context.WithCancel(ctx)
	r.stopSending = stopSending
	r.started = time.Now()
	for name, send := range senders {
		r.senders.Go(func() { r.sendRepeatedly(sendCtx, name, send) })
	}
	return r, nil
}

// sender sends the request with the given sequence number.
type sender func(ctx context.Context, sequence int) error

// newSenders returns the clients by name, and starts the watches that they need.
func (r *Recorder) newSenders(ctx context.Context, config *rest.Config) (map[string]sender, error) {
	observer, err := newDynamicClient(config)
	if err != nil {
		return nil, err
	}
	if r.leaders, err = r.watchLeaders(ctx, observer); err != nil {
		return nil, err
	}
	pickEndpoint, err := r.watchEndpoints(ctx, observer)
	if err != nil {
		return nil, err
	}
	senders := map[string]sender{}
	if senders[NewConnections], err = newStrictSender(config, func() (string, error) { return config.Host, nil }); err != nil {
		return nil, err
	}
	if senders[Service], err = newStrictSender(config, pickEndpoint); err != nil {
		return nil, err
	}
	if senders[ClientGo], err = newClientGoSender(config); err != nil {
		return nil, err
	}
	senders[Informer], err = r.newInformerSender(ctx, config)
	return senders, err
}

func (r *Recorder) sendRepeatedly(ctx context.Context, client string, send sender) {
	ticker := time.NewTicker(requestInterval)
	defer ticker.Stop()
	for sequence := 0; ; sequence++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		r.senders.Go(func() {
			// Requests in flight are completed, so that stopping cannot hide a stall.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
			defer cancel()
			sent := time.Now()
			err := send(ctx, sequence)
			request := Request{Client: client, Sent: sent.Sub(r.started), Latency: time.Since(sent), Err: err}
			r.mutex.Lock()
			defer r.mutex.Unlock()
			r.requests = append(r.requests, request)
		})
	}
}

// Stop waits for the requests in flight and returns the result. It may be called more than once.
func (r *Recorder) Stop() Result {
	r.stopSending()
	r.senders.Wait()
	r.stopWatching()
	r.watchers.Wait()
	return newResult(r.requests, r.leaders.longestGaps())
}

// newDynamicClient returns a client with its own connection. client-go shares a connection among clients with the same
// TLS settings unless a proxy function is set.
func newDynamicClient(config *rest.Config) (*dynamic.DynamicClient, error) {
	config = rest.CopyConfig(config)
	config.Proxy = noProxy
	return dynamic.NewForConfig(config)
}
