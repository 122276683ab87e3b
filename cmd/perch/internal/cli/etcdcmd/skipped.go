package etcdcmd

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// skippedAdvice holds, by command, how to do the same for a second etcd.
var skippedAdvice = map[string]string{
	"status":        "check it with `etcdctl endpoint status` and `etcdctl alarm list`",
	"defrag":        "run `etcdctl defrag` for one member at a time, and then `etcdctl alarm disarm`",
	"remove-member": "remove the member there too, with `etcdctl member remove`",
	"restore":       "it keeps its data; unless that is only Events or Leases, restore it with `etcdutl snapshot restore`",
}

const skippedBackupAdvice = "unless it holds only Events or Leases, back it up with `etcdctl snapshot save`"

// printSkipped names each etcd that a command leaves out. The command itself reports errors.
func printSkipped(o *cli.Options, cmd *cobra.Command) {
	c, _ := config.Load(o.ConfigPath)
	scan, _ := manifestdir.New(c.Kubelet.StaticPodPath).Scan()
	for _, skipped := range etcd.ListSkipped(scan.Pods()) {
		printProgress(cmd.ErrOrStderr(), "This command skips "+sanitize.OneLine(skipped)+"; "+cmp.Or(skippedAdvice[cmd.Name()], skippedBackupAdvice)+".")
	}
}
