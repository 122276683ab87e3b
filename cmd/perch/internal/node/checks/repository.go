package checks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

const requiresCommit = "requires a commit from the repository"

func checkGit(_ context.Context, n *Node) Result {
	url := n.Config.Source.URL
	refusal, isRefused := errors.AsType[*gitsrc.Refusal](n.fetchErr)
	switch {
	case isRefused && refusal.Reason == gitsrc.ReasonPlainHTTP:
		return skip("requires a source that is authenticated; see the check signature")
	case isSignatureRefusal(n.fetchErr):
		return pass("%s is reachable", url)
	case isRefused:
		return failWithError(n.fetchErr, "push a commit that this node accepts, or review source.history and source.minimumCommit")
	case errors.Is(n.fetchErr, gitsrc.ErrNoRef):
		return failWithError(n.fetchErr, "push the branch, or select another one with `perch setup --ref BRANCH`")
	case n.fetchErr != nil:
		return failWithError(n.fetchErr, "check the URL, the network and the credentials; `perch setup --help` lists the authentication flags")
	case n.commit == nil:
		return failWithError(n.stateErr, "run this command as root, and check source and state.dir in "+n.options.ConfigPath)
	case n.commit.Fallback != nil:
		return warn("a mirror was used: "+n.commit.Fallback.Error(), "restore access to "+url)
	}
	return pass("%s is at commit %s (%s)", url, sanitize.ShortHash(n.commit.Hash), n.commit.Subject)
}

// signatureReasons lists the reasons for which a commit is refused because of its signature.
var signatureReasons = []string{
	signature.ReasonUnsigned, signature.ReasonUnknownKey, signature.ReasonExpired, signature.ReasonNotYetValid, signature.ReasonRevoked,
	signature.ReasonInvalid, signature.ReasonNotAllowed, signature.ReasonUnsupported, signature.ReasonTrustUnavailable,
}

func isSignatureRefusal(err error) bool {
	refusal, ok := errors.AsType[*gitsrc.Refusal](err)
	return ok && slices.Contains(signatureReasons, refusal.Reason)
}

func checkSignature(_ context.Context, n *Node) Result {
	switch {
	case n.Config.Source.Verify.Mode != signature.ModeRequired:
		return combine(checkUnsignedSources(n.Config), skip("signatures are not required (source.verify)"))
	case isSignatureRefusal(n.fetchErr):
		return failWithError(n.fetchErr, "push a commit that is signed by a trusted key, or add the signer's key to source.verify")
	case n.commit == nil:
		return skip(requiresCommit)
	}
	return pass("signed by %s", n.commit.Signer)
}

func checkManifests(_ context.Context, n *Node) Result {
	switch {
	case errors.As(n.renderErr, new(*nodeselect.NoMatchError)):
		return failWithError(n.renderErr, "add this node to the repository with `perch init --into`, or set its labels with `perch setup --label KEY=VALUE`")
	case errors.Is(n.renderErr, fs.ErrNotExist) && len(n.clusters) > 0:
		return failWithError(n.renderErr, "select this node's cluster with `perch setup --path DIR`; the repository has fleet files in "+strings.Join(n.clusters, ", "))
	case n.renderErr != nil:
		return failWithError(n.renderErr, "run `perch validate` in a checkout of the repository, and push a fix")
	case n.revision == nil:
		return skip(requiresCommit)
	}
	success := pass("the repository defines %s for this node", english.Plural(len(n.revision.Manifests), "Pod", ""))
	return combine(append(checkEtcdAddresses(n.revision.Manifests), n.findWarnings(state.WarningOverride, state.WarningVersion)...), success)
}

// checkKeys decrypts every Secret of the revision in memory, including those whose files are already on the node.
func checkKeys(_ context.Context, n *Node) Result {
	if problems := n.describeHostProblems(hasPrefix(secretsFields)); problems != "" {
		return fail(problems, "repair these files, or remove them from secrets.identities")
	}
	if n.revision == nil {
		return skip("requires this node's manifests")
	}
	dir := volumes.New(n.Config.State.Volumes, n.Config.Secrets.Identities...)
	var problems []Result
	var pods []string
	for _, manifest := range n.revision.Manifests {
		encrypted := slices.DeleteFunc(slices.Clone(manifest.Volumes), func(v configmap.Directory) bool { return !volumes.IsEncrypted(v) })
		if len(encrypted) == 0 {
			continue
		}
		pods = append(pods, manifest.String())
		report := dir.CheckKeys(encrypted)
		for _, volume := range encrypted {
			if err := report.VolumeErrors[volume.Digest()]; err != nil {
				problems = append(problems, fail(fmt.Sprintf("cannot decrypt a Secret of Pod %s: %v", manifest, err),
					"pass this node's key to `perch setup --identity-file FILE`, or add its recipient with `sops updatekeys` and push"))
			}
		}
	}
	if len(pods) == 0 {
		return skip("this node's Pods mount no encrypted Secrets")
	}
	return combine(problems, pass("this node can decrypt the Secrets of %s", strings.Join(pods, ", ")))
}
