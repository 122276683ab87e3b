package pack

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/limit"
)

// resolver computes the hashes of delta objects. It walks depth-first from each non-delta object to all deltas based on
// it, so that only the current chain has to be kept in memory.
type resolver struct {
	*Pack
	ctx  context.Context
	file *fileReader
	// reader buffers reads from file.
	reader   *bufio.Reader
	inflater inflater
	hasher   *objectHasher
	// offsetDeltas lists the offset deltas, sorted by base and then by weight.
	offsetDeltas []int32
	chain        []chainLink
	bases        basePool
	delta        []byte
	numResolved  int
}

// resolveDeltas computes the hash of every delta object in the pack.
func (p *Pack) resolveDeltas(ctx context.Context, f *os.File) error {
	file := &fileReader{f: f}
	r := &resolver{
		Pack:     p,
		ctx:      ctx,
		file:     file,
		reader:   bufio.NewReaderSize(file, 8<<10),
		inflater: inflater{ctx: ctx},
		hasher:   newObjectHasher(),
	}
	defer func() {
		for len(r.chain) > 0 {
			r.pop()
		}
	}()
	r.sortDeltas()
	for i := range int32(p.objects.n) {
		if o := p.objects.at(i); !o.kind.IsDelta() && !o.resolved {
			if err := r.resolveDescendants(i); err != nil {
				return err
			}
		}
	}
	if missing := p.numDeltas - r.numResolved; missing > 0 {
		return newCorruptError("%d deltas have a base that is not in the pack", missing)
	}
	p.refDeltas = nil
	return nil
}

// sortDeltas groups the deltas by base and puts the one with the most dependents last in each group. The base can be
// freed as soon as that delta is applied, so that few bases are needed at the same time.
func (r *resolver) sortDeltas() {
	r.offsetDeltas = make([]int32, 0, r.numDeltas-len(r.refDeltas))
	for i := int32(r.objects.n) - 1; i >= 0; i-- {
		if o := r.objects.at(i); o.base != noBase {
			r.objects.at(o.base).weight += o.weight
			r.offsetDeltas = append(r.offsetDeltas, i)
		}
	}
	slices.SortFunc(r.offsetDeltas, func(a, b int32) int {
		x, y := r.objects.at(a), r.objects.at(b)
		return cmp.Or(cmp.Compare(x.base, y.base), cmp.Compare(x.weight, y.weight), cmp.Compare(a, b))
	})
	slices.SortFunc(r.refDeltas, func(a, b refDeltaEntry) int { return bytes.Compare(a.base[:], b.base[:]) })
}

// childDeltas holds the unprocessed deltas of one base.
type childDeltas struct {
	refDeltas    []refDeltaEntry
	offsetDeltas []int32
}

func (c *childDeltas) isEmpty() bool { return len(c.refDeltas)+len(c.offsetDeltas) == 0 }

// pop removes and returns the next delta. Ref deltas come first because their number of dependents is unknown.
func (c *childDeltas) pop() (delta int32) {
	if len(c.refDeltas) > 0 {
		delta, c.refDeltas = c.refDeltas[0].delta, c.refDeltas[1:]
		return delta
	}
	delta, c.offsetDeltas = c.offsetDeltas[0], c.offsetDeltas[1:]
	return delta
}

func (r *resolver) findChildren(parent int32) childDeltas {
	o := r.objects.at(parent)
	from, _ := slices.BinarySearchFunc(r.offsetDeltas, parent, func(delta, base int32) int {
		return int(r.objects.at(delta).base) - int(base)
	})
	to := from
	for to < len(r.offsetDeltas) && r.objects.at(r.offsetDeltas[to]).base == parent {
		to++
	}
	first, _ := slices.BinarySearchFunc(r.refDeltas, o.hash, func(f refDeltaEntry, base plumbing.Hash) int {
		return bytes.Compare(f.base[:], base[:])
	})
	last := first
	for last < len(r.refDeltas) && r.refDeltas[last].base == o.hash {
		last++
	}
	return childDeltas{refDeltas: r.refDeltas[first:last], offsetDeltas: r.offsetDeltas[from:to]}
}

// resolveDescendants resolves all deltas that are directly or indirectly based on the non-delta object root.
func (r *resolver) resolveDescendants(root int32) error {
	c := r.findChildren(root)
	if c.isEmpty() {
		return nil
	}
	data, err := r.readBase(root)
	if err != nil {
		return r.wrapError(root, err)
	}
	r.push(chainLink{object: root, data: data, maxBytes: int64(len(data)), children: c})
	for len(r.chain) > 0 {
		if r.chain[len(r.chain)-1].children.isEmpty() {
			r.pop()
			continue
		}
		delta := r.chain[len(r.chain)-1].children.pop()
		if err := r.resolveDelta(delta); err != nil {
			return r.wrapError(delta, err)
		}
	}
	return nil
}

// resolveDelta resolves a delta whose base is the last link of the chain, and appends it to the chain if other deltas
// are based on it.
func (r *resolver) resolveDelta(delta int32) error {
	if len(r.chain) > r.limits.MaxDeltaDepth {
		return &limit.Error{What: "deltas in a chain", Limit: int64(r.limits.MaxDeltaDepth)}
	}
	o := r.objects.at(delta)
	if o.resolved {
		// The delta has two identical bases. Continuing would double the work with every such base in the chain.
		return fmt.Errorf("base %s appears twice", r.objects.at(r.chain[len(r.chain)-1].object).hash)
	}
	base, err := r.loadLastBase()
	if err != nil {
		return err
	}
	size, ops, err := r.readDelta(delta, base)
	if err != nil {
		return err
	}
	// go-git holds all deltas of a chain in memory while it reads the last one.
	chainBytes := r.chain[len(r.chain)-1].deltaBytes + int64(len(r.delta))
	if chainBytes > r.limits.MaxObjectBytes {
		return &limit.Error{What: "bytes in a delta chain", Limit: r.limits.MaxObjectBytes}
	}
	// It also holds each base, so an object that may be read must not depend on a large one.
	kind := r.objects.at(r.chain[0].object).kind
	maxBytes := max(r.chain[len(r.chain)-1].maxBytes, size)
	if maxBytes > r.limits.MaxObjectBytes && !r.isNeverRead(size, kind == plumbing.BlobObject) {
		return newObjectSizeError(r.limits.MaxObjectBytes)
	}
	// Most deltas are not the base of another delta, so stream the result into the hash and build it only if necessary.
	r.hasher.start(kind, size)
	if err := applyDelta(r.hasher, base, ops, size); err != nil {
		return err
	}
	if o.hash, err = r.hasher.sum(); err != nil {
		return err
	}
	o.kind = kind
	o.resolved = true
	r.numResolved++
	c := r.findChildren(delta)
	if c.isEmpty() {
		r.releaseUnusedBase()
		return nil
	}
	data, err := r.buildObject(base, ops, size)
	if err != nil {
		return err
	}
	r.releaseUnusedBase()
	r.push(chainLink{object: delta, data: data, deltaBytes: chainBytes, maxBytes: maxBytes, children: c})
	return nil
}

// wrapError returns the I/O error if there was one, and otherwise attributes err to object i.
func (r *resolver) wrapError(i int32, err error) error {
	if r.file.err != nil {
		return r.file.err
	}
	return wrapObjectError(r.ctx, r.objects.at(i).offset, err)
}
