package certificates

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/certtest"
)

// newCA gives all CAs one name, as kubeadm does.
func newCA(from, until time.Duration) *certtest.Pair {
	return certtest.New(x509.Certificate{Subject: pkix.Name{CommonName: "kubernetes"}, NotBefore: now.Add(from), NotAfter: now.Add(until), IsCA: true, BasicConstraintsValid: true}, nil)
}

func issueLeaf(ca *certtest.Pair, lifetime time.Duration) string {
	return certtest.New(x509.Certificate{NotBefore: now, NotAfter: now.Add(lifetime)}, ca).CertificatePEM()
}

func addCluster(kubeconfig, fields string) string {
	return strings.NewReplacer("clusters: []", "clusters: [{name: c, cluster: {"+fields+"}}]", "{user: me}", "{user: me, cluster: c}").Replace(kubeconfig)
}

func newKubeconfig(authorities, leaf string) string {
	return addCluster(embedded(leaf), "certificate-authority-data: "+base64.StdEncoding.EncodeToString([]byte(authorities)))
}

// files maps the names of files in /pki to their content.
type files map[string]string

func (p *runningPod) replaceAll(all files) {
	for name, text := range all {
		p.replace("/pki/"+name, text)
	}
}

func startPodWith(t *testing.T, all files) *runningPod {
	p := &runningPod{node: newNode(t), stateDir: t.TempDir(), clock: now}
	p.manifests = p.pod("--client-ca-file=/pki/ca.crt, --tls-cert-file=/pki/tls.crt, --kubeconfig=/pki/client.conf, --cert-file=/pki/both.crt, --trusted-ca-file=/pki/both.crt", "/pki", "/pki/ca.crt")
	p.replaceAll(all)
	p.restart()
	return p
}

func TestUsage_LeavesAChangedCAToTheOperator(t *testing.T) {
	ca := newCA(0, 100*day)
	old, other, young := ca.CertificatePEM(), newCA(0, 3650*day).CertificatePEM(), newCA(time.Hour, 3650*day).CertificatePEM()
	leaf, renewed := issueLeaf(ca, 50*day), issueLeaf(ca, 365*day)
	client := files{"client.conf": newKubeconfig(old, leaf)}
	server := files{"ca.crt": old, "tls.crt": leaf}

	forget := func(*runningPod) {}
	storeAsReleased := func(p *runningPod) {
		p.wantOutdated()
		usage := ReadUsage(p.stateDir)
		for path, file := range usage["kube-system/a"].Files {
			version := fileVersion{SHA256: file.Loaded.SHA256, NotAfter: file.Loaded.NotAfter, RenewBy: file.Loaded.RenewBy}
			usage["kube-system/a"].Files[path] = fileUsage{Loaded: version, Observed: version}
		}
		if err := usage.Save(p.stateDir); err != nil {
			p.Fatal(err)
		}
	}
	upgrade := func(p *runningPod) {
		storeAsReleased(p)
		p.wantOutdated()
	}
	for name, test := range map[string]struct {
		loaded, replaced files
		observe          func(*runningPod)
		elapsed          time.Duration
		wantWait         bool
	}{
		"a renewal":                         {loaded: server, replaced: files{"tls.crt": renewed}},
		"a renewed kubeconfig":              {loaded: client, replaced: files{"client.conf": newKubeconfig(old, renewed)}},
		"a kubeconfig with reordered CAs":   {loaded: files{"client.conf": newKubeconfig(old+other, leaf)}, replaced: files{"client.conf": newKubeconfig(other+old, renewed)}},
		"a self-signed leaf marked as a CA": {loaded: files{"tls.crt": old}, replaced: files{"tls.crt": other}},
		"a leaf that is trusted too":        {loaded: files{"both.crt": old}, replaced: files{"both.crt": other}, wantWait: true},
		"a trusted leaf that is due":        {loaded: files{"both.crt": old}, replaced: files{"both.crt": other}, elapsed: 95 * day},
		"a CA":                              {loaded: server, replaced: files{"ca.crt": old + other}, wantWait: true},
		"a bundle in any flag":              {loaded: files{"tls.crt": old}, replaced: files{"tls.crt": old + other}, wantWait: true},
		"the end of a bundle in any flag":   {loaded: files{"tls.crt": old + other}, replaced: files{"tls.crt": other}, wantWait: true},
		"a CA that is due":                  {loaded: files{"ca.crt": old}, replaced: files{"ca.crt": other}, elapsed: 95 * day, wantWait: true},
		"a CA and a leaf":                   {loaded: server, replaced: files{"ca.crt": old + other, "tls.crt": renewed}, wantWait: true},
		"a CA and a leaf that is due":       {loaded: server, replaced: files{"ca.crt": old + other, "tls.crt": renewed}, elapsed: 46 * day},
		"a CA and an unknown leaf":          {loaded: server, replaced: files{"ca.crt": old + other, "tls.crt": renewed}, observe: forget, wantWait: true},
		"a CA in a kubeconfig":              {loaded: client, replaced: files{"client.conf": newKubeconfig(other, renewed)}, wantWait: true},
		"a due leaf that is not replaced":   {loaded: client, replaced: files{"client.conf": newKubeconfig(other, leaf)}, elapsed: 46 * day, wantWait: true},
		"a CA beside a kubeconfig":          {loaded: files{"client.conf": addCluster(embedded(leaf), "certificate-authority: x.crt"), "x.crt": old}, replaced: files{"x.crt": other}, wantWait: true},
		"a renewal under 0.8.0":             {loaded: client, replaced: files{"client.conf": newKubeconfig(old, renewed)}, observe: storeAsReleased},
		"a bundle under 0.8.0":              {loaded: client, replaced: files{"client.conf": newKubeconfig(old+other, leaf)}, observe: storeAsReleased, wantWait: true},
		"a young CA under 0.8.0":            {loaded: client, replaced: files{"client.conf": newKubeconfig(young, leaf)}, observe: storeAsReleased, wantWait: true},
		"a renewal after an upgrade":        {loaded: client, replaced: files{"client.conf": newKubeconfig(old, renewed)}, observe: upgrade},
		"a CA after an upgrade":             {loaded: client, replaced: files{"client.conf": newKubeconfig(other, leaf)}, observe: upgrade, wantWait: true},
		"an expired CA beside a valid one":  {loaded: files{"ca.crt": old + other, "tls.crt": leaf}, replaced: files{"tls.crt": renewed}, elapsed: 101 * day},
	} {
		t.Run(name, func(t *testing.T) {
			p := startPodWith(t, test.loaded)
			if test.observe == nil {
				p.wantOutdated()
			} else {
				test.observe(p)
			}
			p.replaceAll(test.replaced)
			p.observe(time.Minute + test.elapsed)
			_, outdated := ReadUsage(p.stateDir).Observe(p.manifests, map[string]Start{"a.yaml": {ID: p.containerID, Time: p.startedAt}}, p.handshake, p.clock)
			if len(outdated) != 1 || outdated[0].AwaitsRotation != test.wantWait || outdated[0].Obstacle != "" {
				t.Errorf("outdated Pods = %+v, want one without an obstacle and with AwaitsRotation = %t", outdated, test.wantWait)
			}
			p.restart()
			p.wantOutdated()
		})
	}
}

func (p *runningPod) wantCAExpiry(want time.Duration) {
	p.Helper()
	for _, c := range p.report() {
		if c.IsCA && c.NotAfter.Equal(now.Add(want)) {
			return
		}
	}
	p.Errorf("certificates = %q, want a CA with %d days", p.lines(p.report()), want/day)
}

func TestUsage_ReportsTheCAThatTheLeavesNeed(t *testing.T) {
	old, next := newCA(0, 100*day), newCA(0, 3650*day)
	bundle := old.CertificatePEM() + next.CertificatePEM()
	t.Run("the old CA counts until its last leaf is unloaded", func(t *testing.T) {
		p := startPodWith(t, files{"ca.crt": bundle, "tls.crt": issueLeaf(old, day), "client.conf": embedded(issueLeaf(next, day))})
		p.wantCAExpiry(100 * day)
		p.wantOutdated()
		p.replace("/pki/tls.crt", issueLeaf(next, day))
		p.wantOutdated("/pki/tls.crt")
		p.wantCAExpiry(100 * day)
		p.restart()
		p.wantOutdated()
		p.wantCAExpiry(3650 * day)
	})
	t.Run("an extended CA replaces its predecessor", func(t *testing.T) {
		template := *old.Certificate
		template.NotAfter = now.Add(200 * day)
		startPodWith(t, files{"ca.crt": bundle + certtest.NewWithKey(template, nil, old.Key).CertificatePEM(), "tls.crt": issueLeaf(old, day)}).wantCAExpiry(200 * day)
	})
	t.Run("a leaf may have an intermediate CA", func(t *testing.T) {
		intermediate := certtest.New(x509.Certificate{IsCA: true, BasicConstraintsValid: true}, old)
		startPodWith(t, files{"ca.crt": bundle, "tls.crt": issueLeaf(intermediate, day) + intermediate.CertificatePEM()}).wantCAExpiry(100 * day)
	})
	t.Run("the newest CA counts without a known leaf", func(t *testing.T) {
		startPodWith(t, files{"ca.crt": bundle, "tls.crt": issueLeaf(newCA(0, day), day)}).wantCAExpiry(3650 * day)
	})
}

func TestCertificate_AnnouncesTheEndOfACA(t *testing.T) {
	for _, test := range []struct {
		lifetimeDays, remainingDays int
		want                        bool
	}{{7300, 366, false}, {7300, 364, true}, {1000, 101, false}, {1000, 99, true}, {1000, 29, false}} {
		ca := newCA(0, time.Duration(test.lifetimeDays)*day).CertificatePEM()
		for _, c := range startPodWith(t, files{"ca.crt": ca, "tls.crt": ca}).report() {
			want := test.want && strings.HasSuffix(c.File, "ca.crt")
			if got := c.NeedsRotationSoon(c.NotAfter.AddDate(0, 0, -test.remainingDays)); got != want {
				t.Errorf("%+v: NeedsRotationSoon() = %t for %s", test, got, c.File)
			}
		}
	}
}

func TestCertificate_DescribesInvalidity(t *testing.T) {
	ca := newCA(0, 100*day)
	future := newCA(50*day, 100*day).CertificatePEM()
	for want, all := range map[string]files{
		"tls.crt has expired":     {"tls.crt": issueLeaf(ca, day) + ca.CertificatePEM()},
		"ca.crt has expired":      {"ca.crt": newCA(0, day).CertificatePEM()},
		"ca.crt is not valid yet": {"ca.crt": newCA(0, day).CertificatePEM() + future},
	} {
		if got := startPodWith(t, all).report()[0].DescribeInvalidity(now.Add(2 * day)); !strings.HasSuffix(got, want) {
			t.Errorf("DescribeInvalidity() = %q, want %q", got, want)
		}
	}
}
