package repocmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

// RepositoryComparison is the output of perch diff for a directory whose fleet files are in subdirectories.
type RepositoryComparison struct {
	From     review.Revision     `json:"from"`
	To       review.Revision     `json:"to"`
	Clusters []clusterComparison `json:"clusters"`
	// Warnings lists the findings that concern no single cluster.
	Warnings []review.Finding `json:"warnings"`
}

type clusterComparison struct {
	// Path is the directory of the fleet file in the repository.
	Path   string     `json:"path"`
	Result Comparison `json:"result"`
}

// diffResult is an output of perch diff.
type diffResult interface {
	printText(io.Writer) error
	printMarkdown(io.Writer) error
	exitError() error
}

func (c *RepositoryComparison) addClusters(cmd *cobra.Command, clusters []review.Cluster, flags diffFlags) error {
	for _, cluster := range clusters {
		dir := cluster.After.Dir()
		result, err := compareCluster(cmd, cluster, flags)
		if errors.Is(err, review.ErrNoInventory) {
			return fmt.Errorf("%s: %w, and that directory as DIR", dir, err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		c.Clusters = append(c.Clusters, clusterComparison{Path: dir, Result: result})
	}
	return nil
}

// exitError returns the error of an invalid cluster, or else that of a changed one.
func (c RepositoryComparison) exitError() (err error) {
	for _, cluster := range c.Clusters {
		if len(cluster.Result.Errors) > 0 {
			return cluster.Result.exitError()
		}
		if err == nil {
			err = cluster.Result.exitError()
		}
	}
	return err
}

// listAffected returns the clusters that have anything to report.
func (c RepositoryComparison) listAffected() []clusterComparison {
	return slices.DeleteFunc(slices.Clone(c.Clusters), func(cluster clusterComparison) bool {
		r := cluster.Result
		return !r.mayChange() && len(r.Errors)+len(r.Refusals)+len(r.Warnings)+len(r.Steps)+len(r.Irreversible)+len(r.Overridden) == 0
	})
}

func (c RepositoryComparison) summary() string {
	var changed, refused, invalid []string
	for _, cluster := range c.Clusters {
		if cluster.Result.mayChange() {
			changed = append(changed, cluster.Path)
		}
		if len(cluster.Result.Refusals) > 0 {
			refused = append(refused, cluster.Path)
		}
		if len(cluster.Result.Errors) > 0 {
			invalid = append(invalid, cluster.Path)
		}
	}
	text := fmt.Sprintf("%d of %s would change", len(changed), english.Plural(len(c.Clusters), "cluster", ""))
	if len(changed) > 0 {
		text += ": " + abbreviateList(changed)
	}
	if len(refused) > 0 {
		text += ". Refused in " + abbreviateList(refused)
	}
	if len(invalid) > 0 {
		text += ". Invalid: " + abbreviateList(invalid)
	}
	return sanitizeLine(text) + "."
}

func (c RepositoryComparison) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	w.Printf("From %s\nTo   %s\n", c.From, c.To)
	for _, cluster := range c.listAffected() {
		w.Printf("\n== %s\n", sanitizeLine(cluster.Path))
		cluster.Result.printChanges(w)
	}
	w.Printf("\n")
	printFindings(w, "warning: ", c.Warnings, 0)
	w.Printf("%s\n", c.summary())
	return w.Err
}

// printMarkdown prints a table of the affected clusters, and then a section for each. The sections share the size of a
// comment.
func (c RepositoryComparison) printMarkdown(out io.Writer) error {
	var text strings.Builder
	w := &terminal.Writer{Out: &text}
	w.Printf("### perch: %s\n\n%s → %s\n", escapeMarkdown(c.summary()), escapeMarkdown(c.From.String()), escapeMarkdown(c.To.String()))
	Comparison{}.printMarkdownFindings(&text, "Warnings", c.Warnings, maxFindingsBytes)
	affected := c.listAffected()
	if len(affected) > 0 {
		w.Printf("\n| Cluster | Effect |\n|---|---|\n")
	}
	for i, cluster := range affected {
		if text.Len() > maxWarningsBytes {
			w.Printf("\n%d more omitted.\n", len(affected)-i)
			break
		}
		w.Printf("| %s | %s |\n", formatCodeSpan(cluster.Path), escapeMarkdown(cluster.Result.summary()))
	}
	omitted := 0
	for i, cluster := range affected {
		var section strings.Builder
		fmt.Fprintf(&section, "\n#### %s\n", escapeMarkdown(cluster.Path))
		cluster.Result.printMarkdownDetails(&section, (maxCommentBytes-text.Len())/(len(affected)-i))
		if text.Len()+section.Len() > maxCommentBytes {
			omitted++
			continue
		}
		text.WriteString(section.String())
	}
	if omitted > 0 {
		w.Printf("\nThe details of %s are omitted to fit the comment size limit; run `perch diff` to see them.\n", english.Plural(omitted, "cluster", ""))
	}
	_, err := io.WriteString(out, text.String())
	return err
}
