package main

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/perch-gitops/perch/sync/etcd"
)

// content describes the data of a member. Its database and each segment of its write-ahead log have the formats that perch
// reads, and also contain this description as text, by which the matrix recognizes them.
type content struct {
	Objects        string
	Cluster        uint64
	Revision       int64
	FrozenRevision int64
	Members        []string
	IsEncrypted    bool
}

var contentPattern = regexp.MustCompile(`\{"Objects".*?\}`)

func readContent(file string) (c content, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal(contentPattern.Find(data), &c)
}

func (c content) listMembers() (members []etcd.Member) {
	for _, name := range c.Members {
		members = append(members, etcd.Member{Name: name, PeerURLs: []string{"https://" + name + ":2380"}})
	}
	return members
}

func mustEncode(data []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return data
}

func appendHash(database []byte) []byte {
	sum := sha256.Sum256(database)
	return append(database, sum[:]...)
}

// encodeDatabase builds a database beside the node, where no fault is injected.
func (n *node) encodeDatabase(c content) ([]byte, error) {
	revision := append(binary.BigEndian.AppendUint64(nil, uint64(c.Revision)), "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
	buckets := map[string]map[string][]byte{
		"key":     {string(revision): mustEncode(proto.Marshal(&mvccpb.KeyValue{Key: []byte("/content"), Value: mustEncode(json.Marshal(c))}))},
		"members": {},
		"alarm":   {},
	}
	if c.IsEncrypted {
		secret := &mvccpb.KeyValue{Key: []byte("/registry/secrets/default/a"), Value: []byte("k8s:enc:secretbox:v1:old:data")}
		buckets["key"][string(make([]byte, len(revision)))] = mustEncode(proto.Marshal(secret))
	}
	for _, m := range c.listMembers() {
		buckets["members"][m.Name] = fmt.Appendf(nil, `{"name": %q, "peerURLs": [%q]}`, m.Name, m.PeerURLs[0])
	}
	if c.FrozenRevision != 0 {
		alarm := &etcdserverpb.AlarmMember{MemberID: 0x7065<<48 | uint64(c.FrozenRevision), Alarm: etcdserverpb.AlarmType_CORRUPT}
		buckets["alarm"][string(mustEncode(proto.Marshal(alarm)))] = nil
	}
	path := filepath.Join(n.dir, "scratch.db")
	if err := os.RemoveAll(path); err != nil {
		return nil, err
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		return nil, err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for name, entries := range buckets {
			bucket, err := tx.CreateBucket([]byte(name))
			for key, value := range entries {
				if err == nil {
					err = bucket.Put([]byte(key), value)
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err := errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// writeMember writes a database, and a write-ahead log of two segments.
func (n *node) writeMember(memberDir, walDir string, c content) error {
	database, err := n.encodeDatabase(c)
	if err != nil {
		return err
	}
	metadata := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), c.Cluster)
	record := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 1)
	record = protowire.AppendBytes(protowire.AppendTag(record, 3, protowire.BytesType), metadata)
	segment := fmt.Appendf(binary.LittleEndian.AppendUint64(nil, uint64(len(record))), "%s%s", record, mustEncode(json.Marshal(c)))
	return errors.Join(
		os.MkdirAll(filepath.Join(memberDir, "snap"), 0o700),
		os.MkdirAll(walDir, 0o700),
		os.WriteFile(filepath.Join(memberDir, "snap", "db"), database, 0o600),
		os.WriteFile(filepath.Join(walDir, "0-0.wal"), segment, 0o600),
		os.WriteFile(filepath.Join(walDir, "1-9.wal"), segment, 0o600),
	)
}
