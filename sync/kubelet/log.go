package kubelet

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	maxTailLines = 10
	maxTailBytes = 1000
)

// commandFailedPattern matches the line in which a Kubernetes component reports the error that ends it. The prefix
// depends on whether logging was set up (k8s.io/component-base/cli, Run).
var commandFailedPattern = regexp.MustCompile(`(?m)^Error: |"command failed",? ?(err=)?`)

// ExtractError returns the part of a container's log that explains why its program has failed. That is the error of a
// Kubernetes component or of etcd, or else the end of the log.
func ExtractError(log string) string {
	if matches := commandFailedPattern.FindAllStringIndex(log, -1); matches != nil {
		log = log[matches[len(matches)-1][1]:]
		if quoted, err := strconv.QuotedPrefix(log); err == nil && strings.HasPrefix(log[len(quoted):], "\n") {
			log, _ = strconv.Unquote(quoted) // QuotedPrefix has checked the syntax.
		}
	} else if before, _, hasUsage := strings.Cut(log, "\nUsage:"); hasUsage { // etcd prints its usage after the error.
		log = before
	} else if cause := findEtcdError(log); cause != "" {
		log = cause
	}
	return TailLog(log)
}

// TailLog returns the last lines of a log, without control characters.
func TailLog(log string) string {
	lines := strings.Split(strings.TrimSpace(log), "\n")
	lines = lines[max(0, len(lines)-maxTailLines):]
	for i, line := range lines {
		lines[i] = sanitize.Message(line, maxTailBytes)
	}
	return sanitize.TruncateMiddle(strings.Join(lines, "\n"), maxTailBytes)
}

// findEtcdError returns the error that has ended etcd. It logs an invalid setting only as a warning
// (go.etcd.io/etcd/server/v3/etcdmain, startEtcdOrProxyV2).
func findEtcdError(log string) (cause string) {
	for line := range strings.Lines(log) {
		var entry struct{ Level, Msg, Error string }
		switch err := json.Unmarshal([]byte(line), &entry); {
		case err != nil:
		case entry.Level == "fatal":
			return cmp.Or(entry.Error, entry.Msg)
		case entry.Error != "":
			cause = entry.Error
		}
	}
	return cause
}
