package review

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/container"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file runs the first test of a rehearsal, in which a component parses its arguments, in a local container.

// argumentTester tests the components that differ from an earlier revision.
type argumentTester struct {
	containers *container.Engine
	// earlier holds the manifests of each target in the earlier revision. It is empty if there is none.
	earlier map[targetID]render.Manifests
	report  *Report
}

// reviewArguments adds the components that reject their arguments to a report. Nodes also run the steps of barriers, so it
// tests those too. The earlier revision may be nil.
func (e *Engine) reviewArguments(ctx context.Context, old, next *Fleet, report *Report) error {
	t := &argumentTester{containers: e.options.Containers, earlier: map[targetID]render.Manifests{}, report: report}
	if old != nil {
		for _, result := range old.listValidResults() {
			t.earlier[result.id()] = result.Manifests
		}
	}
	t.testFleet(ctx, next, "")
	for _, step := range report.Steps {
		commit, err := old.revision.git.Commit(step.Commit)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%.12s", step.Commit)
		fleet, err := e.Render(ctx, NewRevision(name, commit).InCluster(next.revision.dir))
		if err != nil {
			return err
		}
		t.testFleet(ctx, fleet, name)
	}
	return context.Cause(ctx)
}

func (t *argumentTester) testFleet(ctx context.Context, fleet *Fleet, revision string) {
	var refusals, warnings findingSet
	refusals.ignore(t.report.Refusals) // A step adds only its own findings.
	warnings.ignore(t.report.Warnings)
	for _, result := range fleet.listValidResults() {
		for _, m := range result.Manifests {
			for _, component := range temppod.ListComponents(m.Pod) {
				if ctx.Err() != nil || isUnchanged(component, t.earlier[result.id()].Of(m.File)) {
					continue
				}
				word, problem, note := t.test(ctx, component)
				if note != "" {
					warnings.addFor(result.Target, Finding{Revision: revision, Pod: m.String(), Message: note})
				}
				if problem != "" {
					file, line := fleet.batch.LocateArgument(m, component.Container.Name, word)
					refusals.addFor(result.Target, Finding{Revision: revision, File: file, Line: line, Pod: m.String(), Message: problem})
				}
			}
		}
	}
	t.report.Refusals = append(t.report.Refusals, refusals.list()...)
	t.report.Warnings = append(t.report.Warnings, warnings.list()...)
}

// isUnchanged reports whether the earlier manifest, which may be nil, runs a component with the same image and arguments.
func isUnchanged(next controlplane.Component, earlier *render.Manifest) bool {
	if earlier == nil {
		return false
	}
	describe := func(c controlplane.Component) []string {
		words := lists.Map(slices.Concat(c.Container.Command, c.Container.Args), c.Expand)
		return append(words, c.Container.Image)
	}
	old, existed := controlplane.Find(earlier.Pod, next.Name)
	return existed && slices.Equal(describe(old), describe(next))
}

// test returns a problem with the word of the command line that has caused it, and a note on what was not tested.
func (t *argumentTester) test(ctx context.Context, component controlplane.Component) (word, problem, note string) {
	command, omitted, err := temppod.NewArgumentTest(component)
	if err != nil {
		return "", "", fmt.Sprintf("the arguments of %s are not tested: %v", component.Name, err)
	}
	if len(omitted) > 0 {
		note = "only the kubelet can resolve these arguments, so they are not tested: " + strings.Join(omitted, ", ")
	}
	image := component.Container.Image
	exit, err := t.containers.Run(ctx, image, command)
	cause := strings.ReplaceAll(temppod.ExtractArgumentError(exit.Output), "\n", "; ")
	switch {
	case err != nil:
		return "", fmt.Sprintf("the arguments of %s cannot be tested: %v", component.Name, err), ""
	case exit.Code == 0:
		return "", "", note
	case exit.Code < 0 || exit.Code > temppod.MaxProgramExitCode:
		return "", fmt.Sprintf("%s failed to run %s in image %s (exit code %d): %s", t.containers, command[0], image, exit.Code, cause), ""
	default:
		return findRejectedWord(component, cause), fmt.Sprintf("%s rejected its arguments in image %s: %s", component.Name, image, cause), note
	}
}

var namePattern = regexp.MustCompile(`[\w.][\w.-]*`)

// findRejectedWord returns the word that starts the flag which an error is about, or an empty string. An error names the flag,
// or only one of its keys, such as a feature gate.
func findRejectedWord(component controlplane.Component, cause string) (word string) {
	names := namePattern.FindAllString(cause, -1)
	words := slices.Concat(component.Container.Command, component.Container.Args)
	best := 0
	for _, flag := range controlplane.ParseFlags(words) {
		score := 0
		if slices.Contains(names, flag.Name) && strings.Contains(cause, "-"+flag.Name) {
			score += 2
		}
		for key := range controlplane.ParsePairs(flag.Value) {
			if flag.HasValue && slices.Contains(names, key) {
				score++
				break
			}
		}
		if score > best {
			best = score
			word = words[flag.Start]
		}
	}
	return word
}
