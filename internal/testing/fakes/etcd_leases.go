package fakes

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// leaseStore holds the leases of a fake etcd cluster. They have no keys.
type leaseStore struct {
	etcdserverpb.UnimplementedLeaseServer

	etcd   *Etcd
	mutex  sync.Mutex
	leases map[int64]lease
}

type lease struct {
	ttl       time.Duration
	renewedAt time.Time
}

func (l lease) remaining() time.Duration { return l.ttl - time.Since(l.renewedAt) }

// update runs a function on a lease, which is the zero value if it does not exist or has expired.
func (s *leaseStore) update(id int64, change func(*lease) error) error {
	if !s.etcd.HasLeader() {
		return context.DeadlineExceeded
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	current := s.leases[id]
	if current.ttl > 0 && current.remaining() <= 0 {
		current = lease{}
	}
	err := change(&current)
	s.leases[id] = current
	return err
}

// renewAll restarts the time of all leases, as a new leader does.
func (s *leaseStore) renewAll() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for id, l := range s.leases {
		if l.ttl > 0 && l.remaining() > 0 {
			s.leases[id] = lease{ttl: l.ttl, renewedAt: time.Now()}
		}
	}
}

// LeaseGrant implements etcdserverpb.LeaseServer.
func (s *leaseStore) LeaseGrant(_ context.Context, r *etcdserverpb.LeaseGrantRequest) (*etcdserverpb.LeaseGrantResponse, error) {
	return &etcdserverpb.LeaseGrantResponse{ID: r.ID, TTL: r.TTL}, s.update(r.ID, func(l *lease) error {
		if l.ttl > 0 {
			return rpctypes.ErrGRPCLeaseExist
		}
		*l = lease{ttl: time.Duration(r.TTL) * time.Second, renewedAt: time.Now()}
		return nil
	})
}

// LeaseRevoke implements etcdserverpb.LeaseServer.
func (s *leaseStore) LeaseRevoke(_ context.Context, r *etcdserverpb.LeaseRevokeRequest) (*etcdserverpb.LeaseRevokeResponse, error) {
	return &etcdserverpb.LeaseRevokeResponse{}, s.update(r.ID, func(l *lease) error {
		if l.ttl == 0 {
			return rpctypes.ErrGRPCLeaseNotFound
		}
		*l = lease{}
		return nil
	})
}

// LeaseTimeToLive implements etcdserverpb.LeaseServer.
func (s *leaseStore) LeaseTimeToLive(_ context.Context, r *etcdserverpb.LeaseTimeToLiveRequest) (*etcdserverpb.LeaseTimeToLiveResponse, error) {
	response := &etcdserverpb.LeaseTimeToLiveResponse{ID: r.ID, TTL: -1}
	err := s.update(r.ID, func(l *lease) error {
		if l.ttl > 0 {
			response.TTL = int64(l.remaining() / time.Second)
		}
		return nil
	})
	return response, err
}

// LeaseKeepAlive implements etcdserverpb.LeaseServer for streams with one request.
func (s *leaseStore) LeaseKeepAlive(stream etcdserverpb.Lease_LeaseKeepAliveServer) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	response := &etcdserverpb.LeaseKeepAliveResponse{ID: r.ID}
	err = s.update(r.ID, func(l *lease) error {
		l.renewedAt = time.Now()
		response.TTL = int64(l.ttl / time.Second)
		return nil
	})
	if err != nil {
		return err
	}
	return stream.Send(response)
}
