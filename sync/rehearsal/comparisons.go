package rehearsal

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/localnet"
	"github.com/perch-gitops/perch/sync/keysurvey"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file holds the checks that compare the new API server with the current one, and need no temporary Pod.

// compare decides the checks that are overridden, that fail their comparison, or that have nothing to probe.
func (c *checker) compare(ctx context.Context) {
	if _, isIncoming := temppod.FindComponent(c.change.Incoming, controlplane.APIServer); isIncoming {
		volumes := c.rehearser.RealVolumes
		c.currentKeys = volumes.ReadKeyring(c.currentServer.Manifest)
		c.nextKeys = volumes.ReadKeyring(c.nextServer.Manifest)
		c.survey = cmp.Or(c.change.KeySearch, keysurvey.New(volumes, c.change.Installed, c.currentServer.Manifest, c.nextServer.Manifest))
	}
	if c.survey != nil && !c.change.isOverridden(CheckStoredObjects) {
		c.surveyErr = c.surveyEtcd(ctx)
	}
	for _, check := range c.checks {
		switch {
		case c.change.isOverridden(check.name):
			c.outcomes[check.name] = errOverridden
		case check.compare != nil:
			if err := check.compare(c); errors.Is(err, errNothingToProbe) {
				c.outcomes[check.name] = nil
			} else if err != nil || check.probe == nil {
				c.outcomes[check.name] = err
			}
		}
	}
}

// checkRestrictsNodes skips the check of a protection that the cluster does not have, which would otherwise delay each change.
func (c *checker) checkRestrictsNodes() error {
	plugins := slices.Concat(c.currentServer.Values("enable-admission-plugins"), c.currentServer.Values("admission-control"))
	if !slices.Contains(strings.Split(strings.Join(plugins, ","), ","), "NodeRestriction") {
		return temppod.NewVerdictError(temppod.Skipped, "the current API server does not enable NodeRestriction")
	}
	return nil
}

// surveyEtcd searches the real etcd for the encryption keys in use.
func (c *checker) surveyEtcd(ctx context.Context) error {
	switch err := c.survey.Continue(ctx, c.rehearser.Cluster.Storage, c.rehearser.Heartbeat); {
	case errors.Is(err, keysurvey.ErrDisconnected):
		return temppod.NewVerdictError(temppod.Skipped, "%v", err)
	case err != nil:
		return temppod.NewVerdictError(temppod.Inconclusive, "the keys in use are unknown: %v", err)
	default:
		return nil
	}
}

func (c *checker) compareEncryptionKeys() error {
	if !c.currentKeys.HasEncryptionKeys() || !c.nextKeys.HasEncryptionKeys() {
		return temppod.NewVerdictError(temppod.Skipped, "perch cannot read the encryption configuration")
	}
	if c.survey == nil {
		return errNothingToProbe
	}
	if err := c.survey.Check(); err != nil { // An incomplete survey suffices to find a fault.
		return temppod.NewVerdictError(temppod.Failed, "%v; %s", err, keysurvey.Advice)
	}
	if c.surveyErr == nil && len(c.listSamples()) == 0 {
		return errNothingToProbe
	}
	return c.surveyErr
}

func (c *checker) compareTokenKeys() error {
	if !c.currentKeys.HasTokenKeys() || !c.nextKeys.HasTokenKeys() {
		return temppod.NewVerdictError(temppod.Skipped, "perch cannot read the keys that verify tokens")
	}
	if file := c.currentKeys.FindLostTokenKey(c.nextKeys); file != "" {
		return temppod.NewVerdictError(temppod.Failed, "%s has lost a key that verifies tokens", file)
	}
	return nil
}

func (c *checker) compareAdvertisedAddress() error {
	current := net.ParseIP(c.currentServer.Get("advertise-address"))
	next := net.ParseIP(c.nextServer.Get("advertise-address"))
	// The API server or the kubelet replaces an absent, unspecified or variable address with one of the node's.
	isOwn := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() || localnet.IsLocalIP(ip) }
	switch {
	case next.Equal(current), isOwn(next):
		return nil
	case isOwn(current):
		return temppod.NewVerdictError(temppod.Failed, "--advertise-address=%s is not an address of this node", next)
	default:
		return temppod.NewVerdictError(temppod.Inconclusive, "neither the current nor the new --advertise-address is an address of this node")
	}
}
