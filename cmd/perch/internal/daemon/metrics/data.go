package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/perch-gitops/perch/sync/state"
)

// SetEtcd sets the observation of this node's etcd member. Nil means that there is none.
func (m *Metrics) SetEtcd(observation *state.EtcdObservation) {
	m.collector.update(func(s *snapshot) { s.etcd = valueOrZero(observation) })
}

// collectData sends the gauges for etcd's database and its backups.
func collectData(ch chan<- prometheus.Metric, member state.EtcdObservation, backups *state.Backups) {
	times := backups.Times()
	if member.IsExternal && backups == nil { // The alerts expect backups wherever there is a size, and another tool may take them.
		member.EtcdUsage = state.EtcdUsage{Alarms: member.Alarms}
	}
	if backups != nil && backups.Drill != nil && backups.Drill.LacksOnlyServer { // An etcd host can prove no more than that.
		times.Drill = backups.Drill.Time
	}
	sendGauge(ch, unixSeconds(times.Backup), "perch_backup_timestamp_seconds", "Time of this node's newest backup as a Unix timestamp, or 0 if there is none.")
	sendGauge(ch, unixSeconds(times.Copy), "perch_backup_copy_timestamp_seconds",
		"Time of this node's newest backup that is in a destination as a Unix timestamp, or 0 if there is none.")
	sendGauge(ch, unixSeconds(times.Drill), "perch_backup_drill_timestamp_seconds",
		"Time of the last restore drill that passed on this node as a Unix timestamp, or 0 if there is none.")
	sendGauge(ch, float64(member.SizeBytes), "perch_etcd_size_bytes", "Size of the database of this node's etcd member, or 0 if there is none.")
	sendGauge(ch, float64(member.InUseBytes), "perch_etcd_in_use_bytes", "Size of the database of this node's etcd member without its free pages.")
	sendGauge(ch, float64(member.QuotaBytes), "perch_etcd_quota_bytes", "Quota of this node's etcd member, or 0 if there is none.")
	sendGauge(ch, float64(len(member.Alarms)), "perch_etcd_alarms", "Number of kinds of alarms that are active in the etcd cluster.")
	sendGauge(ch, float64(len(member.Foreign)), "perch_etcd_foreign_members", "Number of members of this node's etcd cluster that respond as members of another cluster.")
}
