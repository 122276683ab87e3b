package node

// These flags pass a rehearsal, but make the real component exit with code 1 as soon as it starts, before it touches any
// data. Tests use them to provoke a rollback. They work with Kubernetes 1.31 and 1.37 and with etcd 3.5 to 3.7. No manifest
// of kubeadm or of the examples sets them, so their position does not matter. They remain invalid with any digits appended.
const (
	// CrashingAPIServerFlag lacks the form group/resource#servers (k8s.io/apiserver/pkg/server/options, EtcdOptions.Validate).
	// The API server prints its version before it validates flags, and a rehearsal starts it without any --etcd-* flags of
	// the real one.
	CrashingAPIServerFlag = "--etcd-servers-overrides=malformed"
	// CrashingEtcdFlag names a file in a missing directory (go.etcd.io/etcd/server/v3/embed, Config.setupLogging). A temporary
	// etcd always logs to its container.
	CrashingEtcdFlag = "--log-outputs=/missing/etcd-log"
	// CrashingSchedulerFlag names a missing file. A temporary scheduler serves nothing, so it does not read the file
	// (k8s.io/apiserver/pkg/server/options, SecureServingOptions.ApplyTo).
	CrashingSchedulerFlag = "--tls-cert-file=/etc/kubernetes/missing-scheduler-certificate"
)
