// Package filesource runs the kubelet's own reader of staticPodPath, from the kubelet's Go package.
package filesource

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/capabilities"
	"k8s.io/kubernetes/pkg/kubelet/config"
	kubetypes "k8s.io/kubernetes/pkg/kubelet/types"
)

// Start watches a folder and lists it every period, as the kubelet of a node does. What the source cannot read it only logs: each
// such line is given to refused, with the base name of the file if the line has one, from goroutines of the source.
//
// The updates have to be drained. The kubelet's source cannot be stopped: it ends with the process.
func Start(ctx context.Context, folder, nodeName string, period time.Duration, refused func(file string, err error)) <-chan kubetypes.PodUpdate {
	capabilities.Initialize(capabilities.Capabilities{AllowPrivileged: true}) // cmd/kubelet/app/server.go
	logger := logr.New(&sink{refused: refused})
	pods := config.NewPodConfig(&record.FakeRecorder{}, nil) // the observer is only told of Pods from an API server
	channel := pods.Channel(klog.NewContext(ctx, logger), kubetypes.FileSource)
	config.NewSourceFile(logger, folder, types.NodeName(nodeName), period, channel)
	return pods.Updates()
}

// sink hands on the errors of a log.
type sink struct {
	refused func(file string, err error)
	values  []any
}

func (s *sink) Init(logr.RuntimeInfo)            {}
func (s *sink) Enabled(int) bool                 { return false }
func (s *sink) Info(int, string, ...any)         {}
func (s *sink) WithName(string) logr.LogSink     { return s }
func (s *sink) WithValues(v ...any) logr.LogSink { return &sink{s.refused, append(s.values, v...)} }

func (s *sink) Error(err error, message string, values ...any) {
	if err == nil {
		err = errors.New(message)
	}
	file := ""
	for values = append(s.values, values...); len(values) > 1; values = values[2:] {
		if path, ok := values[1].(string); ok && values[0] == "path" {
			file = filepath.Base(path)
		}
	}
	s.refused(file, err)
}
