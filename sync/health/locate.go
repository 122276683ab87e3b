package health

import "github.com/perch-gitops/perch/render"

// LocateAPIServer returns the URL at which the API server among the Pods listens on this machine. The URL is empty if none of the Pods runs an API
// server. The error says why the URL cannot be derived from the Pod.
func LocateAPIServer(set render.Manifests) (string, error) { return locate(set) }
