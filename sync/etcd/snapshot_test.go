package etcd

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// sender sends its data in two parts, or breaks off after the first.
type sender struct {
	etcdserverpb.UnimplementedMaintenanceServer
	data   []byte
	breaks bool
}

func (s *sender) Snapshot(_ *etcdserverpb.SnapshotRequest, stream etcdserverpb.Maintenance_SnapshotServer) error {
	if err := stream.Send(&etcdserverpb.SnapshotResponse{Blob: s.data[:pageAlignmentBytes]}); err != nil {
		return err
	}
	if s.breaks {
		return status.Error(codes.Unavailable, "the member is being ended")
	}
	return stream.Send(&etcdserverpb.SnapshotResponse{Blob: s.data[pageAlignmentBytes:]})
}

func TestASnapshotIsKeptWholeOrNotAtAll(t *testing.T) {
	data := make([]byte, 4*pageAlignmentBytes)
	binary.NativeEndian.PutUint32(data[16:], 0xED0CDAED)
	hash := sha256.Sum256(data)
	whole := append(data, hash[:]...)
	for name, c := range map[string]struct {
		from *sender
		want string // part of the error; empty: it is kept
	}{
		"whole":               {&sender{data: whole}, ""},
		"not what was sent":   {&sender{data: append(bytes.Repeat([]byte{1}, pageAlignmentBytes), whole[pageAlignmentBytes:]...)}, "hash mismatch"},
		"broken off midway":   {&sender{data: whole, breaks: true}, "the member is being ended"},
		"an end that is gone": {&sender{data: whole[:len(whole)-1]}, "is incomplete"},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server := grpc.NewServer()
			etcdserverpb.RegisterMaintenanceServer(server, c.from)
			go server.Serve(listener) //nolint:errcheck // ended by Stop
			defer server.Stop()
			e := New(Config{Dir: t.TempDir()})
			path := filepath.Join(e.config.Dir, "a.db")
			a := localMember{endpoint: "http://" + listener.Addr().String(), dialer: dialer{dial: e.config.Dial}}
			_, err = a.saveSnapshot(t.Context(), path, saveOptions{isDurable: true, expectedBytes: int64(len(data)), progress: func(string) {}})
			left, _ := os.ReadDir(e.config.Dir)
			if c.want != "" {
				if err == nil || !strings.Contains(err.Error(), c.want) || len(left) > 0 {
					t.Errorf("got %v, want %q; left are %v", err, c.want, left)
				}
				return
			}
			kept, _ := os.ReadFile(path)
			if info, _ := os.Stat(path); err != nil || len(left) != 1 || !bytes.Equal(kept, whole) || info.Mode().Perm() != 0o600 {
				t.Errorf("got %v; left are %v", err, left)
			}
		})
	}
}
