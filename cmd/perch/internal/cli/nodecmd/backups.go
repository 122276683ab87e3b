package nodecmd

import (
	"maps"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
)

// printData prints the size of etcd's database and the age of its backups. Their problems are among the warnings.
func (v statusView) printData() {
	if v.Etcd != nil {
		v.PrintField("etcd", explain.DescribeUsage(v.Etcd.EtcdUsage))
		for _, name := range slices.Sorted(maps.Keys(v.Etcd.Lost)) {
			v.PrintColoredField("", "the member "+name+" has not responded since "+v.formatTime(v.Etcd.Lost[name]), v.colors.Red)
		}
	}
	if v.HasExternalEtcd || v.Etcd != nil || v.Backups != nil {
		v.PrintField("Backups", explain.DescribeBackups(v.Backups.Times(), v.now))
	}
	if v.Backups != nil && v.Backups.Drill != nil && v.Backups.Drill.LacksOnlyServer {
		v.PrintField("", v.Backups.Drill.Message)
	}
}
