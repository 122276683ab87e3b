package gitsrc

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// accept reads a commit from the cache, verifies its signature and ancestry, and returns it as a Commit. If the
// endpoint is a mirror, accept first checks that the mirror is up to date.
func (s *Source) accept(ctx context.Context, from *endpoint, ref remote.Ref, last Accepted) (*Commit, error) {
	peeled, err := s.cache.peel(ref.Hash)
	if err != nil {
		return nil, err
	}
	if from != s.endpoints[0] {
		if err := s.checkMirrorLag(ctx, peeled.commit, ref.Name, last); err != nil {
			return nil, err
		}
	}
	signer, err := s.verifySignature(peeled, ref)
	if err != nil && !s.target.isTagBased() {
		return nil, adviseOnUnsignedHead(err)
	} else if err != nil {
		return nil, err
	}
	warning, err := s.checkHistory(ctx, peeled.commit, ref.Name, last)
	if err != nil {
		return nil, err
	}
	o, err := object.GetCommit(s.cache.store, peeled.commit)
	if err != nil {
		return nil, s.cache.markDamaged(err)
	}
	c := newCommit(s.target.name, o, s.cache, s.cfg.Limits)
	c.source = s
	c.from = from
	c.Signer, c.Warning = signer, sanitize.Message(warning, maxErrorBytes)
	c.Accepted = Accepted{Commit: c.Hash, Follows: s.target.name, Versions: last.Versions}
	if s.target.semverRange != nil {
		c.Accepted.Tag, c.Accepted.Versions = ref.Name, last.withVersion(ref.Name, c.Hash)
	}
	return c, nil
}

// adviseOnUnsignedHead adds the remedy to the refusal of a branch whose newest commit is unsigned. Amending that commit is no
// remedy, because nodes that have accepted it would refuse the new history.
func adviseOnUnsignedHead(err error) error {
	if refusal, ok := errors.AsType[*Refusal](err); ok && refusal.Reason == signature.ReasonUnsigned {
		refusal.Text += `; if you trust it, push a signed commit on top of it: git commit -S --allow-empty -m "Sign the history" && git push`
	}
	return err
}

// verifySignature verifies the signature of the commit or, if the ref is an annotated tag, of the tag, and returns the
// signer. A tag signature vouches for the tagged commit, whereas a commit signature does not mark the commit as
// released. A signed tag is valid only under its own name; otherwise a server could present an old tag as a new one.
func (s *Source) verifySignature(peeled peeledRef, ref remote.Ref) (string, error) {
	if s.cfg.Verify == nil {
		return "", nil
	}
	raw, err := s.cache.readObject(plumbing.CommitObject, peeled.commit)
	if err != nil {
		return "", err
	}
	objectType := "commit"
	verify := s.cfg.Verify.VerifyCommit
	switch {
	case peeled.tag == nil && s.target.isTagBased():
		return "", &Refusal{signature.ReasonUnsigned, peeled.commit.String(),
			ref.Name + " is a lightweight tag and cannot be signed; create it with git tag -s"}
	case peeled.tag != nil:
		objectType = "tag"
		verify = s.cfg.Verify.VerifyTag
		raw = peeled.tag
		if name := "refs/tags/" + peeled.tagName; name != ref.Name {
			return "", &Refusal{ReasonTagName, peeled.commit.String(),
				fmt.Sprintf("%s points to a tag object named %q", ref.Name, sanitize.Text(peeled.tagName, maxSubjectBytes))}
		}
	}
	signer, err := verify(raw)
	refusal, refused := errors.AsType[*signature.VerificationError](err)
	switch {
	case refused:
		return "", &Refusal{refusal.Reason, peeled.commit.String(), fmt.Sprintf("%s signature verification failed: %v", objectType, err)}
	case err != nil:
		return "", fmt.Errorf("verify %s %s: %w", objectType, peeled.commit, err)
	}
	return sanitize.Text(signer.Name+" ("+signer.Key+")", maxAuthorBytes), nil
}

// peeledRef is the commit that a ref resolves to, along with the annotated tag that points to it, if any.
type peeledRef struct {
	commit plumbing.Hash
	// tag is the raw tag object. It is nil if the ref points directly to a commit.
	tag []byte
	// tagName is the name recorded in the tag object.
	tagName string
}

// peel resolves a commit or an annotated tag to a commit.
func (c *cache) peel(tip plumbing.Hash) (peeledRef, error) {
	kind, err := c.objectType(tip)
	if err != nil {
		return peeledRef{}, err
	}
	switch kind {
	case plumbing.CommitObject:
		_, err := c.readObject(plumbing.CommitObject, tip)
		return peeledRef{commit: tip}, err
	case plumbing.TagObject:
	default:
		return peeledRef{}, &Refusal{ReasonNotACommit, tip.String(), fmt.Sprintf("object is a %s, not a commit", kind)}
	}
	raw, err := c.readObject(plumbing.TagObject, tip)
	if err != nil {
		return peeledRef{}, err
	}
	tag, err := signature.ParseTag(raw)
	switch {
	case err != nil:
		return peeledRef{}, &Refusal{ReasonNotACommit, tip.String(), fmt.Sprintf("failed to parse tag: %v", err)}
	case tag.Type != "commit":
		return peeledRef{}, &Refusal{ReasonNotACommit, tip.String(), fmt.Sprintf("tag points to a %s, not a commit", tag.Type)}
	}
	return peeledRef{commit: plumbing.NewHash(tag.Object), tag: raw, tagName: tag.Name}, nil
}

func (c *cache) objectType(h plumbing.Hash) (t plumbing.ObjectType, err error) {
	defer c.recoverAsDamage(h, &err)
	o, err := c.store.EncodedObject(plumbing.AnyObject, h)
	if err != nil {
		return t, c.markDamaged(fmt.Errorf("read object %s: %w", h, err))
	}
	return o.Type(), nil
}
