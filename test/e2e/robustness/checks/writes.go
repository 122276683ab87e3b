// Package checks judges a robustness run by what clients and runtimes have seen. The jobs check their own results.
package checks

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/test/e2e/robustness/traffic"
)

// CheckWrites returns an error unless the API server of a machine has served every acknowledged write with its value.
func CheckWrites(machine string, acknowledged, found []traffic.Write) error {
	if len(acknowledged) == 0 {
		return errors.New("no write was acknowledged")
	}
	isFound := map[traffic.Write]bool{}
	for _, w := range found {
		isFound[w] = true
	}
	lost := slices.DeleteFunc(slices.Clone(acknowledged), func(w traffic.Write) bool { return isFound[w] })
	if len(lost) > 0 {
		return fmt.Errorf("the API server of %s lacks %d of %d acknowledged writes, such as %s/%s", machine, len(lost), len(acknowledged), lost[0].Resource, lost[0].Name)
	}
	return nil
}
