package pack

import (
	"crypto"
	"errors"
	"fmt"
	"hash"

	"github.com/go-git/go-git/v5/plumbing"
	githash "github.com/go-git/go-git/v5/plumbing/hash"
)

// objectHasher computes object IDs and detects all known SHA-1 collision attacks.
type objectHasher struct {
	collisionDetector
	header []byte
}

type collisionDetector interface {
	hash.Hash
	// CollisionResistantSum is like Sum, but also reports whether the input is part of a collision attack.
	CollisionResistantSum(b []byte) ([]byte, bool)
}

// newObjectHasher returns an objectHasher. It panics if go-git's SHA-1 has been replaced with an implementation that
// does not detect collisions.
func newObjectHasher() *objectHasher {
	return &objectHasher{collisionDetector: githash.New(crypto.SHA1).(collisionDetector)}
}

func (o *objectHasher) start(kind plumbing.ObjectType, size int64) {
	o.Reset()
	o.header = fmt.Appendf(o.header[:0], "%s %d\x00", kind, size)
	o.Write(o.header)
}

func (o *objectHasher) sum() (sum plumbing.Hash, err error) {
	_, collides := o.CollisionResistantSum(sum[:0])
	if collides {
		return plumbing.ZeroHash, errors.New("SHA-1 collision attack detected")
	}
	return sum, nil
}
