package renewal

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

const printFallback = "echo '[renew] Error reading configuration from the Cluster. Falling back to default configuration'"

func TestRun_RestoresWhatHasChanged(t *testing.T) {
	unchanged := func(*request) {}
	for name, tt := range map[string]struct {
		before, after option
		script        string
		want          string
		// isIdentity is true if the change is refused even in the final period.
		isIdentity bool
	}{
		"the key type":         {after: withOtherKeyType, want: "key type has changed from ECDSA-P256 to ECDSA-P384"},
		"the default lifetime": {after: withValidity(90*day, 90*day), script: printFallback, want: "lifetime has changed from 365 days to 90 days"},
		"the subject":          {before: func(r *request) { r.Subject.Country = []string{"DE"} }, want: "subject has changed"},
		"an added name":        {after: func(r *request) { r.DNSNames = append(r.DNSNames, "new.example.com") }, want: "new.example.com"},
		"a usage":              {after: func(r *request) { r.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }, want: "usages has changed"},
		"an extension": {
			before: func(r *request) { r.ExtraExtensions = []pkix.Extension{{Id: []int{1, 2, 3}, Value: []byte{5, 0}}} },
			want:   "extensions has changed from 1.2.3=0500 to none",
		},
		"the server":       {after: func(r *request) { r.server = "https://other.example.com" }, want: "clusters[c].cluster.server"},
		"the common name":  {after: func(r *request) { r.Subject.CommonName = "other" }, want: "common name has changed", isIdentity: true},
		"a group":          {after: func(r *request) { r.Subject.Organization = []string{"group", "system:masters"} }, want: "groups have changed", isIdentity: true},
		"a lost DNS name":  {after: func(r *request) { r.DNSNames = nil }, want: `no longer covers ["api.example.com"]`, isIdentity: true},
		"a lost address":   {after: func(r *request) { r.IPAddresses = nil }, want: `no longer covers ["192.0.2.1"]`, isIdentity: true},
		"a lost URI":       {before: func(r *request) { r.URIs = []*url.URL{{Scheme: "spiffe", Host: "a"}} }, want: "spiffe://a", isIdentity: true},
		"the issuer":       {after: func(r *request) { r.issuer = nil }, want: "not valid for the CA", isIdentity: true},
		"a truncated file": {script: ": > kubernetes/scheduler.conf", want: "has no context", isIdentity: true},
	} {
		setUp := func(t *testing.T, validity option) (n *testNode, old, next *x509.Certificate) {
			n = newTestNode(t)
			if tt.before == nil {
				tt.before = unchanged
			}
			if tt.after == nil {
				tt.after = unchanged
			}
			n.write("scheduler.conf.sh", tt.script)
			return n, n.install("scheduler.conf", validity, tt.before), n.prepare("scheduler.conf", tt.after)
		}
		t.Run(name+" restores one file and keeps the other", func(t *testing.T) {
			n, _, _ := setUp(t, withDueDate)
			before := n.load("scheduler.conf")
			n.install("apiserver", withDueDate)
			renewed := n.prepare("apiserver")
			if result := n.run(tt.want); !slices.Equal(result.Renewed, []string{n.path("pki/apiserver.crt")}) {
				t.Errorf("got the renewed files %q", result.Renewed)
			}
			if !n.load("scheduler.conf").isEqual(before) {
				t.Error("the kubeconfig was not restored")
			}
			n.wantCertificate("apiserver", renewed)
			n.wantWarning(tt.want)
		})
		t.Run(name+" is reported in the final period", func(t *testing.T) {
			n, old, next := setUp(t, withFinalPeriod)
			if tt.isIdentity {
				n.run(tt.want)
				n.wantCertificate("scheduler.conf", old)
			} else {
				if result := n.run(""); len(result.Warnings) != 1 {
					t.Errorf("got the warnings %q", result.Warnings)
				}
				n.wantCertificate("scheduler.conf", next)
				n.run("") // A run that has nothing to do must keep the warning.
			}
			n.wantWarning(tt.want)
		})
	}
}

func TestRun_ComparesLifetimes(t *testing.T) {
	t.Run("a configured lifetime is kept and reported", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", withDueDate)
		next := n.prepare("apiserver", withValidity(90*day, 90*day))
		n.run("")
		n.wantCertificate("apiserver", next)
		n.wantWarning("from 365 days to 90 days")
	})
	startWithCA := func(n *testNode, lifetime time.Duration) option {
		return func(r *request) {
			r.NotBefore = n.ca.Certificate.NotBefore
			r.NotAfter = r.NotBefore.Add(lifetime)
		}
	}
	t.Run("a certificate that kubeadm has backdated to its CA counts as valid for a year", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", startWithCA(n, 1040*day+17*time.Minute))
		n.prepare("apiserver")
		n.write("apiserver.sh", printFallback)
		n.run("")
		n.wantWarning("")
	})
	t.Run("a backdated kubeconfig has the lifetime of the node's other certificates", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", withValidity(90*day, 14*day+time.Hour))
		n.prepare("apiserver", withValidity(90*day, 90*day))
		old := n.install("admin.conf", startWithCA(n, 1014*day+77*time.Minute))
		n.prepare("admin.conf")
		n.write("admin.conf.sh", printFallback)
		n.run("from 90 days to 365 days")
		n.wantCertificate("admin.conf", old)
	})
	t.Run("a long-lived certificate that was created with its CA keeps its lifetime", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", startWithCA(n, 1040*day+backdateDuration))
		n.prepare("apiserver")
		n.write("apiserver.sh", printFallback)
		n.run("from 1040 days to 365 days")
	})
}

func TestRun_KeepsTrust(t *testing.T) {
	t.Run("a kubeconfig keeps its CAs", func(t *testing.T) {
		n := newTestNode(t)
		roots := n.ca.CertificatePEM() + n.newCA("company").CertificatePEM()
		n.install("admin.conf", withFinalPeriod, func(r *request) { r.roots = roots })
		next := n.prepare("admin.conf")
		n.run("")
		n.wantCertificate("admin.conf", next)
		if got := string(n.load("admin.conf").kubeconfig.Cluster.CertificateAuthorityData); got != roots {
			t.Errorf("the kubeconfig trusts\n%s", got)
		}
		n.wantWarning("")
	})
	for _, name := range []string{"apiserver", "admin.conf"} {
		t.Run(name+" keeps its chain", func(t *testing.T) {
			n := newTestNode(t)
			n.install(name, withDueDate, func(r *request) { r.chain = n.ca.CertificatePEM() })
			next := n.prepare(name)
			n.run("")
			n.wantCertificate(name, next)
			if chain := n.load(name).chain; len(chain) != 1 {
				t.Errorf("got a chain of %d certificates, want 1", len(chain))
			}
		})
	}
}

func TestRun_SkipsAnotherIssuer(t *testing.T) {
	for _, issuer := range []string{"company", "cluster"} {
		t.Run("a certificate from another CA named "+issuer+" is never due or passed to kubeadm", func(t *testing.T) {
			n := newTestNode(t)
			foreign := n.install("apiserver", withFinalPeriod, func(r *request) { r.issuer = n.newCA(issuer) })
			n.install("admin.conf")
			n.prepare("apiserver")
			n.prepare("admin.conf")
			n.run("")
			n.wantCalls()
			n.options.Force = true
			if result := n.run(""); len(result.Notes) != 1 || !strings.Contains(result.Notes[0], "apiserver.crt is not renewed") {
				t.Errorf("got the notes %q", result.Notes)
			}
			n.wantCalls("admin.conf")
			n.wantCertificate("apiserver", foreign)
		})
	}
}

func TestRun_ContinuesPastOneCredential(t *testing.T) {
	t.Run("a skipped certificate that is not due is no problem", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", withDueDate)
		n.install("apiserver-kubelet-client")
		next := n.prepare("apiserver")
		n.run("")
		n.wantCertificate("apiserver", next)
		n.wantWarning("")
	})
	t.Run("a skipped certificate that is due does not renew the others on each run", func(t *testing.T) {
		n := newTestNode(t)
		current := n.install("apiserver")
		n.install("apiserver-kubelet-client", withDueDate)
		n.prepare("apiserver")
		n.run("kubeadm has skipped it")
		n.wantCertificate("apiserver", current)
		n.wantWarning("apiserver-kubelet-client.crt: kubeadm has skipped it")
	})
	t.Run("an unreadable file is reported until it is repaired", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", withDueDate)
		n.write("kubernetes/admin.conf", "{")
		next := n.prepare("apiserver")
		n.run("admin.conf: it cannot be read")
		n.wantCertificate("apiserver", next)
		n.wantWarning("admin.conf: it cannot be read")
		n.install("admin.conf")
		n.wantWarning("")
	})
	t.Run("a failure of kubeadm has a stable message, which a renewal ends", func(t *testing.T) {
		n := newTestNode(t)
		old := n.install("apiserver", withDueDate)
		next := n.prepare("apiserver")
		n.write("apiserver.sh", `printf 'W0101 10:00:00.1 %s a.go:1] slow\nerror: no space\n' $$ >&2; exit 1`)
		n.run("exit status 1: error: no space, so the previous files were restored")
		n.wantCertificate("apiserver", old)
		n.wantWarning("exit status 1: error: no space")
		n.write("apiserver.sh", "")
		n.run("")
		n.wantCertificate("apiserver", next)
		n.wantWarning("")
	})
	t.Run("a failure of the whole run is reported", func(t *testing.T) {
		n := newTestNode(t)
		n.install("apiserver", withDueDate)
		n.prepare("apiserver")
		n.write("backup/pending", "")
		n.run("failed to renew the certificates")
		n.wantCalls()
		n.wantWarning("failed to renew the certificates")
		n.check(os.Remove(n.options.BackupDir + "/pending"))
		n.run("")
		n.wantWarning("")
	})
}
