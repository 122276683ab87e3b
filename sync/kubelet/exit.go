package kubelet

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// maxLogBytes limits how much is read from the end of a container's log.
const maxLogBytes = 256 << 10

// Exit describes how a container ended.
type Exit struct {
	Code       int32
	FinishedAt time.Time
	// Reason and Message come from the container runtime. The reason is, for example, "Error" or "OOMKilled".
	Reason  string
	Message string
	// Log is the end of the container's output. It may contain secrets, and is empty if the log cannot be read.
	Log string
}

// ContainerExit returns the result of a container that has exited.
func (c *Client) ContainerExit(ctx context.Context, containerID string) (Exit, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := criv1.NewRuntimeServiceClient(c.cri).ContainerStatus(ctx, &criv1.ContainerStatusRequest{ContainerId: containerID})
	if err != nil {
		return Exit{}, fmt.Errorf("get the status of container %s: %w", containerID, err)
	}
	status := response.GetStatus()
	return Exit{
		Code:       status.GetExitCode(),
		FinishedAt: time.Unix(0, status.GetFinishedAt()),
		Reason:     status.GetReason(),
		Message:    status.GetMessage(),
		Log:        readLog(status.GetLogPath()),
	}, nil
}

// readLog returns the end of a container's log, or an empty string if the file cannot be read.
func readLog(path string) string {
	file, err := os.Open(path) //nolint:gosec // The path comes from the container runtime.
	if err != nil {
		return ""
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	info, err := file.Stat()
	if err != nil {
		return ""
	}
	start := max(0, info.Size()-maxLogBytes)
	data, err := io.ReadAll(io.NewSectionReader(file, start, maxLogBytes))
	if err != nil {
		return ""
	}
	if start > 0 {
		_, data, _ = bytes.Cut(data, []byte("\n"))
	}
	return decodeLog(string(data))
}

// decodeLog decodes the CRI log format, in which each line is "TIME STREAM TAG TEXT". The tag P marks a line that the
// next one continues (k8s.io/cri-client, pkg/logs/logs.go, parseCRILog). Like the kubelet, it also decodes Docker's format,
// which cri-dockerd uses. Each line is then a JSON object, whose text includes any line break (parseDockerJSONLog).
func decodeLog(data string) string {
	var text strings.Builder
	for line := range strings.Lines(data) {
		var entry struct {
			Log string `json:"log"`
		}
		if json.Unmarshal([]byte(line), &entry) == nil {
			text.WriteString(entry.Log)
			continue
		}
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 4)
		isTornEntry := strings.HasPrefix(line, "{")
		if len(fields) < 4 || isTornEntry {
			continue
		}
		text.WriteString(fields[3])
		if !strings.HasPrefix(fields[2], "P") {
			text.WriteByte('\n')
		}
	}
	return text.String()
}
