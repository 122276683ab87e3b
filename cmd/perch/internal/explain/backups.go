package explain

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/backup/archive"
	"github.com/perch-gitops/perch/sync/state"
)

// DescribeBackups returns the ages of the last backup, its last copy and its last drill in one line.
func DescribeBackups(times state.BackupTimes, now time.Time) string {
	if times.Backup.IsZero() {
		return "none"
	}
	describe := func(t time.Time, event, absence string) string {
		if t.IsZero() {
			return absence
		}
		return event + " " + duration.HumanDuration(max(0, now.Sub(t))) + " ago"
	}
	return describe(times.Backup, "last taken", "") + "; " +
		describe(times.Copy, "off-node copy taken", "no off-node copy") + "; " +
		describe(times.Drill, "drill passed", "no drill has passed")
}

// DescribeUsage returns the size of an etcd database and its share of the quota.
func DescribeUsage(usage state.EtcdUsage) string {
	text := fmt.Sprintf("%s (%s in use)", FormatSize(usage.SizeBytes), FormatSize(usage.InUseBytes))
	if usage.QuotaBytes > 0 {
		text += fmt.Sprintf(", %d%% of the quota of %s", usage.SizeBytes*100/usage.QuotaBytes, FormatSize(usage.QuotaBytes))
	}
	return text
}

// DescribeBackup passes the facts of a backup to show, one line each. Anyone may have written them.
func DescribeBackup(d archive.Description, show func(label, text string)) {
	const maxLineBytes = 800
	showf := func(label, format string, args ...any) {
		show(label, sanitize.Text(fmt.Sprintf(format, args...), maxLineBytes))
	}
	var members []string
	for _, member := range d.Etcd.Members {
		members = append(members, member.Name)
	}
	showf("Taken", "%s (%s ago) on %s", d.Time.UTC().Format(time.RFC3339), duration.HumanDuration(time.Since(d.Time)), d.Node)
	showf("Cluster", "%s, with the members %s", d.Name().Cluster, strings.Join(members, ", "))
	showf("etcd", "%s, revision %d, %s", d.Etcd.Version, d.Etcd.Revision, FormatSize(d.Etcd.SizeBytes))
	showf("Kubernetes", "%s", d.KubernetesVersion)
	showf("Commit", "%s", sanitize.ShortHash(d.Commit))
	showf("Lacks", "%s", strings.Join(d.Omitted, ", "))
}

// FormatSize formats a size in bytes with a binary unit, such as "1.5 GiB".
func FormatSize(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }
