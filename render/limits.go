package render

import "time"

// limits bounds the resources that rendering a repository can use, even a malicious one. The defaults are far above the
// needs of a control plane and far below a level that would harm a node.
type limits struct {
	// maxFiles limits the number of files read.
	maxFiles int
	// maxReadBytes limits the total size of the files read.
	maxReadBytes int64
	// maxDepth limits the nesting of kustomizations.
	maxDepth int
	// maxKustomizations limits the kustomizations visited. One that is included twice counts twice.
	maxKustomizations int
	// maxObjects limits the number of objects that one overlay renders.
	maxObjects int
	// maxRenderedBytes limits the total size of the Pods that one overlay renders.
	maxRenderedBytes int
	// maxIncludedBytes limits the total size of an overlay's resource files. One that is included twice counts twice.
	maxIncludedBytes int
	// timeout limits the total rendering time.
	timeout time.Duration
}

var defaultLimits = limits{
	maxFiles:          2000,
	maxReadBytes:      32 << 20,
	maxDepth:          32,
	maxKustomizations: 1000,
	maxObjects:        500,
	maxRenderedBytes:  8 << 20,
	// Allow twice the rendered size, because comments and whitespace are not rendered.
	maxIncludedBytes: 16 << 20,
	timeout:          30 * time.Second,
}
