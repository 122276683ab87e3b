package kubelet

// The kubelet sets these labels and annotations on sandboxes and containers (pkg/kubelet/kuberuntime/labels.go).
const (
	LabelPodName            = "io.kubernetes.pod.name"
	LabelPodNamespace       = "io.kubernetes.pod.namespace"
	LabelPodUID             = "io.kubernetes.pod.uid"
	LabelContainerName      = "io.kubernetes.container.name"
	AnnotationRestartCount  = "io.kubernetes.container.restartCount"
	AnnotationContainerHash = "io.kubernetes.container.hash"
)

// AnnotationMirror marks a mirror Pod, the API server's copy of a static Pod. Its status may be stale, so it must not
// be used to evaluate health.
const AnnotationMirror = "kubernetes.io/config.mirror"

// AnnotationConfigSource records where the kubelet got a Pod from. The kubelet copies it to the Pod's sandbox.
const AnnotationConfigSource = "kubernetes.io/config.source"

// These are the values of AnnotationConfigSource.
const (
	ConfigSourceAPI  = "api"
	ConfigSourceFile = "file"
	ConfigSourceURL  = "http"
)
