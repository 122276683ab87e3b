package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/test/e2e/robustness/timeline"
)

// omittedLogFields are on the timeline already, or say nothing there.
var omittedLogFields = []string{"time", "msg", "level", "digest", "group", "commit", "node", "author", "subject"}

// FollowAgentLog adds the new lines of the agent's log to the timeline until ctx is done. They explain a failure, but no check reads them.
func (m *Machine) FollowAgentLog(ctx context.Context) {
	path := m.Host.MemoryPath("/var/log/perch.log")
	log, _ := os.ReadFile(path) // A missing log has no lines yet.
	for offset := len(log); wait.Sleep(ctx, time.Second); {
		log, _ = os.ReadFile(path)
		for line := range strings.Lines(string(log[min(offset, len(log)):])) {
			if strings.HasSuffix(line, "\n") {
				offset += len(line)
				m.timeline.Add(timeline.Agent, "%s: %s", m.Name, formatLogLine(line))
			}
		}
	}
}

func formatLogLine(line string) string {
	var fields map[string]any
	if json.Unmarshal([]byte(line), &fields) != nil { // The line may belong to a panic.
		return line
	}
	text := fmt.Sprint(fields["msg"])
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(omittedLogFields, key) {
			text += fmt.Sprintf(" %s=%v", key, fields[key])
		}
	}
	return text
}
