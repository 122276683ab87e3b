package clusterchecks

import (
	"context"
	"errors"
	"slices"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/sync/guard"
)

// AllowKMSRepair removes the objections to changed KMS plugins if the API server's check of its providers fails. A commit that was
// refused stays so, because it must not slip through during an outage of the KMS.
func (c *Checker) AllowKMSRepair(ctx context.Context, p Plan, objections []guard.Objection) []guard.Objection {
	isAboutPlugin := func(o guard.Objection) bool { return o.Rule == guard.KMSPluginSettings }
	if !slices.ContainsFunc(objections, isAboutPlugin) {
		return objections
	}
	if c.digestChangingKMS != p.Next.Digest && errors.Is(c.prober.CheckKMS(ctx, p.Installed), kubeapi.ErrKMSFailing) {
		return slices.DeleteFunc(objections, isAboutPlugin)
	}
	c.digestChangingKMS = p.Next.Digest
	return objections
}
