package repocmd

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

// RepositoryValidation is the output of perch validate for a directory whose fleet files are in subdirectories.
type RepositoryValidation struct {
	Valid    bool                `json:"valid"`
	Clusters []clusterValidation `json:"clusters"`
	// Warnings lists the findings that concern no single cluster.
	Warnings []review.Finding `json:"warnings"`
}

type clusterValidation struct {
	// Path is the directory of the fleet file in the repository.
	Path   string           `json:"path"`
	Result validationResult `json:"result"`
}

// validationResult is an output of perch validate.
type validationResult interface {
	printText(io.Writer) error
	isValid() bool
}

func (v Validation) isValid() bool           { return v.Valid }
func (v FleetValidation) isValid() bool      { return v.Valid }
func (v RepositoryValidation) isValid() bool { return v.Valid }

// clusterResult is the result for one cluster.
type clusterResult interface {
	validationResult
	// withClusters returns a copy that includes the results of other clusters.
	withClusters(RepositoryValidation) clusterResult
}

func (v Validation) withClusters(others RepositoryValidation) clusterResult {
	v.Valid = v.Valid && others.Valid
	v.Clusters = others.Clusters
	return v
}

func (v FleetValidation) withClusters(others RepositoryValidation) clusterResult {
	v.Valid = v.Valid && others.Valid
	v.Clusters = others.Clusters
	return v
}

// rootValidation is the result for a cluster at the root of the repository that has further clusters below it.
type rootValidation struct {
	root  clusterResult
	below RepositoryValidation
}

func (v rootValidation) isValid() bool { return v.root.isValid() && v.below.Valid }

// MarshalJSON keeps the fields of the root's cluster at the top, so that a further cluster does not break a script.
func (v rootValidation) MarshalJSON() ([]byte, error) {
	return json.Marshal(v.root.withClusters(v.below))
}

func (v rootValidation) printText(out io.Writer) error {
	clusters := append([]clusterValidation{{Path: ".", Result: v.root}}, v.below.Clusters...)
	return RepositoryValidation{Valid: v.isValid(), Clusters: clusters}.printText(out)
}

func validateClusters(cmd *cobra.Command, clusters []review.Cluster, flags validateFlags, warnings []review.Finding) (RepositoryValidation, error) {
	v := RepositoryValidation{Valid: true, Warnings: warnings}
	for _, cluster := range clusters {
		result, err := validateCluster(cmd, cluster, flags, nil)
		if err != nil {
			return v, fmt.Errorf("%s: %w", cluster.After.Dir(), err)
		}
		v.Valid = v.Valid && result.isValid()
		v.Clusters = append(v.Clusters, clusterValidation{Path: cluster.After.Dir(), Result: result})
	}
	return v, nil
}

func (v RepositoryValidation) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	var invalid []string
	for _, cluster := range v.Clusters {
		w.Printf("== %s\n", sanitizeLine(cluster.Path))
		if err := cluster.Result.printText(out); err != nil {
			return err
		}
		w.Printf("\n")
		if !cluster.Result.isValid() {
			invalid = append(invalid, sanitizeLine(cluster.Path))
		}
	}
	printFindings(w, "warning: ", v.Warnings, 0)
	if total := english.Plural(len(v.Clusters), "cluster", ""); v.Valid {
		w.Printf("valid: %s\n", total)
	} else {
		w.Printf("invalid: %d of %s: %s\n", len(invalid), total, abbreviateList(invalid))
	}
	return w.Err
}
