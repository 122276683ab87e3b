package review

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/credentials"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// This file keeps credentials in ConfigMaps out of Git. Nodes have no such check: the leak is over by then, and a refusal
// could withhold a key that etcd needs.

// exposure is a value of a ConfigMap that has a credential.
type exposure struct {
	render.ConfigMapValue
	kind credentials.Kind
	// text is the normalized value, which identifies it in another revision.
	text string
}

// reviewCredentials adds the credentials in the ConfigMaps of next to a report. If old is nil, a credential is new unless
// the last published commit has the same value.
func (e *Engine) reviewCredentials(ctx context.Context, old, next *Fleet, report *Report) error {
	if next.File.AllowPlainSecrets {
		return nil
	}
	scanner := newCredentialScanner(next)
	earlier := &credentialHistory{engine: e, old: old, next: next}
	var errs, warnings findingSet
	for i, result := range report.Results {
		exposures, err := scanner.scanResult(ctx, result)
		if err != nil {
			return err
		}
		var problems render.Problems
		for _, found := range exposures {
			isOld, err := earlier.contains(ctx, found)
			if err != nil {
				return err
			}
			finding := found.describe(isOld)
			finding.IsKnown = isOld && old != nil && e.options.MarkKnownAdvice
			switch {
			case isOld && e.options.OnlyNewAdvice:
			case isOld || !e.options.RejectNewCredentials:
				warnings.addFor(result.Target, finding)
			default:
				errs.addFor(result.Target, finding)
				problems = append(problems, render.Problem{File: finding.File, Line: finding.Line, Message: finding.Message})
			}
		}
		if len(problems) > 0 && result.Err == nil {
			report.Results[i].Err = problems
		}
	}
	report.Errors = append(report.Errors, errs.list()...)
	report.Warnings = append(report.Warnings, warnings.list()...)
	return nil
}

func (e exposure) describe(isOld bool) Finding {
	replacement := "replace the credential if a commit already has it"
	if isOld {
		replacement = "replace the credential, which stays in the Git history"
	}
	file, line := e.Locate()
	return Finding{File: file, Line: line, Message: fmt.Sprintf("%q of a ConfigMap has %s, which every reader of the repository can use: "+
		"encrypt the file with sops, list it under secretGenerator, mount the Secret instead, and %s; "+
		"or set allowPlainSecrets: true in the fleet file (%s)", e.Key, e.kind, replacement, nodeselect.File)}
}

// credentialScanner finds the credentials in the ConfigMaps of one revision.
type credentialScanner struct {
	fleet           *Fleet
	valuesByOverlay map[string][]render.ConfigMapValue
	// kindByValue caches the results, because many overlays and nodes have the same values.
	kindByValue map[string]credentials.Kind
	// hasUnbuiltOverlay is true if the ConfigMaps of an overlay are unknown.
	hasUnbuiltOverlay bool
}

func newCredentialScanner(fleet *Fleet) *credentialScanner {
	return &credentialScanner{fleet: fleet, valuesByOverlay: map[string][]render.ConfigMapValue{}, kindByValue: map[string]credentials.Kind{}}
}

// scanResult returns the credentials in the overlays that a target has rendered.
func (s *credentialScanner) scanResult(ctx context.Context, result Result) ([]exposure, error) {
	var overlays []string
	for _, m := range result.Manifests {
		overlays = lists.AppendUnique(overlays, m.Overlay)
	}
	return s.scanOverlays(ctx, overlays, result.Node.Name)
}

// scanOverlays returns the credentials in some overlays. Of the node's variables, it substitutes only those in the fleet
// file, because the others are not in Git.
func (s *credentialScanner) scanOverlays(ctx context.Context, overlays []string, nodeName string) (found []exposure, err error) {
	for _, overlay := range overlays {
		if _, isCached := s.valuesByOverlay[overlay]; !isCached {
			values, isBuilt, err := s.fleet.batch.ListConfigMapValues(ctx, overlay)
			if err != nil {
				return nil, s.fleet.revision.wrapError(err)
			}
			s.valuesByOverlay[overlay] = values
			s.hasUnbuiltOverlay = s.hasUnbuiltOverlay || !isBuilt
		}
		for _, value := range s.valuesByOverlay[overlay] {
			data := s.substituteVariables(value.Data, nodeName)
			if kind := s.findKind(data); kind != credentials.None {
				found = append(found, exposure{ConfigMapValue: value, kind: kind, text: credentials.NormalizeText(data)})
			}
		}
	}
	return found, nil
}

// substituteVariables leaves a value as it is if the value has a credential anyway, so that it does not change with the list of nodes.
func (s *credentialScanner) substituteVariables(data []byte, nodeName string) []byte {
	if !bytes.Contains(data, []byte("${")) || s.findKind(data) != credentials.None {
		return data
	}
	entry, _ := s.fleet.File.FindNode(nodeName)
	var pairs []string
	for key, value := range entry.Vars {
		pairs = append(pairs, render.Reference(key), value)
	}
	return []byte(strings.NewReplacer(pairs...).Replace(string(data)))
}

func (s *credentialScanner) findKind(data []byte) credentials.Kind {
	kind, isCached := s.kindByValue[string(data)]
	if !isCached {
		kind = credentials.Find(data)
		s.kindByValue[string(data)] = kind
	}
	return kind
}

// credentialHistory holds the credentials that Git already has. It reads them on first use, which most reviews never reach.
type credentialHistory struct {
	engine *Engine
	// old is nil if there is no earlier revision.
	old, next *Fleet
	// texts is nil until the earlier revision has been read.
	texts map[string]bool
	// isIncomplete is true if the earlier revision is invalid, so that texts may lack some of its credentials.
	isIncomplete bool
}

func (h *credentialHistory) contains(ctx context.Context, e exposure) (bool, error) {
	if h.texts == nil {
		if err := h.read(ctx); err != nil {
			return false, err
		}
	}
	if h.texts[e.text] || !h.isIncomplete {
		return h.texts[e.text], nil
	}
	// The repair of an invalid revision must not fail for a file that it leaves alone.
	file, _ := e.Locate()
	before, oldErr := fs.ReadFile(h.old.revision.Files, file)
	after, newErr := fs.ReadFile(h.next.revision.Files, file)
	return oldErr == nil && newErr == nil && credentials.NormalizeText(before) == credentials.NormalizeText(after), nil
}

func (h *credentialHistory) read(ctx context.Context) (err error) {
	h.texts = map[string]bool{}
	if h.old == nil {
		published, isFound := h.next.revision.openPublished()
		if !isFound {
			return nil
		}
		if h.old, err = h.engine.openFleet(published); err != nil {
			return err
		}
	}
	scanner := newCredentialScanner(h.old)
	overlaysByNode := map[string][]string{"": h.old.File.OverlayPaths()}
	for _, node := range h.old.File.Nodes {
		overlaysByNode[node.Name], _ = h.old.File.Select(node) //nolint:errcheck // A node without an overlay has no ConfigMaps.
	}
	for node, overlays := range overlaysByNode {
		found, err := scanner.scanOverlays(ctx, overlays, node)
		if err != nil {
			return err
		}
		for _, e := range found {
			h.texts[e.text] = true
		}
	}
	h.isIncomplete = scanner.hasUnbuiltOverlay || h.old.FileErr != nil
	return nil
}

// openPublished returns the last commit of a working tree that others may have: that of the upstream branch, or else HEAD.
// It returns false if there is no repository or no commit.
func (r Revision) openPublished() (published Revision, isFound bool) {
	if r.root == "" {
		return Revision{}, false
	}
	repository, err := gitsrc.OpenRepository(r.root, fleetLimits)
	if err != nil {
		return Revision{}, false
	}
	names := []string{"HEAD"}
	if upstream, hasUpstream := repository.FindUpstream(); hasUpstream {
		names = slices.Insert(names, 0, upstream)
	}
	for _, name := range names {
		if commit, err := repository.Commit(name); err == nil {
			return NewRevision(name, commit).InCluster(r.dir), true
		}
	}
	return Revision{}, false
}
