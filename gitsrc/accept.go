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

// accept reads a commit from the cache, checks who signed it and what it descends from, and describes it. What a mirror names may be an
// old copy.
func (s *Source) accept(ctx context.Context, from *endpoint, found remote.Ref, after Accepted) (*Commit, error) {
	named, err := s.cache.peel(found.Hash)
	if err != nil {
		return nil, err
	}
	if from != s.endpoints[0] {
		if err := s.lags(ctx, named.commit, found.Name, after); err != nil {
			return nil, err
		}
	}
	signer, err := s.verify(named, found)
	if err != nil {
		return nil, err
	}
	warning, err := s.judge(ctx, named.commit, found.Name, after)
	if err != nil {
		return nil, err
	}
	o, err := object.GetCommit(s.cache.store, named.commit)
	if err != nil {
		return nil, s.cache.damaged(err)
	}
	c := newCommit(s.target.text, o, s.cache, s.cfg.Limits)
	c.Signer, c.Warning = signer, sanitize.Message(warning, maxErrorText)
	c.Accepted = Accepted{Commit: c.Hash, Follows: s.target.text, Versions: after.Versions}
	if s.target.versions != nil {
		c.Accepted.Tag, c.Accepted.Versions = found.Name, after.withVersion(found.Name, c.Hash)
	}
	return c, nil
}

// verify checks the signature of the commit, or where tags are followed, of the annotated tag that names it: whoever signs a
// tag answers for what it names, and who signs a commit does not say that it is released. A signed tag counts under its own
// name alone, else a server could pass off an old one as a new one.
func (s *Source) verify(named named, found remote.Ref) (string, error) {
	if s.cfg.Verify == nil {
		return "", nil
	}
	raw, err := s.cache.read(plumbing.CommitObject, named.commit)
	if err != nil {
		return "", err
	}
	what, check := "commit", s.cfg.Verify.VerifyCommit
	switch {
	case named.tag == nil && s.target.tags():
		return "", &Refusal{signature.ReasonUnsigned, named.commit.String(), found.Name + " is a tag without a signature of its own; make it with git tag -s"}
	case named.tag != nil:
		what, check, raw = "tag", s.cfg.Verify.VerifyTag, named.tag
		if name := "refs/tags/" + named.name; name != found.Name {
			return "", &Refusal{ReasonTagName, named.commit.String(), fmt.Sprintf("%s names a tag object that calls itself %q", found.Name, sanitize.Text(named.name, maxSubject))}
		}
	}
	signer, err := check(raw)
	refusal, refused := errors.AsType[*signature.VerificationError](err)
	switch {
	case refused:
		return "", &Refusal{refusal.Reason, named.commit.String(), fmt.Sprintf("the %s's signature: %v", what, err)}
	case err != nil:
		return "", fmt.Errorf("verify %s %s: %w", what, named.commit, err)
	}
	return sanitize.Text(signer.Name+" ("+signer.Key+")", maxAuthor), nil
}

// named is the commit that a tip stands for, and the tag in between if there is one.
type named struct {
	commit plumbing.Hash
	tag    []byte // the tag object; nil if the tip is a commit
	name   string // what the tag calls itself
}

func (c *cache) peel(tip plumbing.Hash) (named, error) {
	kind, err := c.kind(tip)
	if err != nil {
		return named{}, err
	}
	switch kind {
	case plumbing.CommitObject:
		_, err := c.read(plumbing.CommitObject, tip)
		return named{commit: tip}, err
	case plumbing.TagObject:
	default:
		return named{}, &Refusal{ReasonNotACommit, tip.String(), fmt.Sprintf("it is a %s, not a commit", kind)}
	}
	raw, err := c.read(plumbing.TagObject, tip)
	if err != nil {
		return named{}, err
	}
	tag, err := signature.ParseTag(raw)
	switch {
	case err != nil:
		return named{}, &Refusal{ReasonNotACommit, tip.String(), fmt.Sprintf("the tag cannot be read: %v", err)}
	case tag.Type != "commit":
		return named{}, &Refusal{ReasonNotACommit, tip.String(), fmt.Sprintf("the tag names a %s, not a commit", tag.Type)}
	}
	return named{commit: plumbing.NewHash(tag.Object), tag: raw, name: tag.Name}, nil
}

func (c *cache) kind(h plumbing.Hash) (t plumbing.ObjectType, err error) {
	defer c.recovered(h, &err)
	o, err := c.store.EncodedObject(plumbing.AnyObject, h)
	if err != nil {
		return t, c.damaged(fmt.Errorf("read object %s: %w", h, err))
	}
	return o.Type(), nil
}
