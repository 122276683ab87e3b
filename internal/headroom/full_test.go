package headroom

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestLacksRoom_CountsOnlyWhatRootCanUse(t *testing.T) {
	const btrfs, ext4 = 0x9123683e, 0xef53
	for name, test := range map[string]struct {
		fs   unix.Statfs_t
		want bool
	}{
		"the free blocks of btrfs hold only metadata": {unix.Statfs_t{Type: btrfs, Bfree: 75}, true},
		"its available blocks hold data":              {unix.Statfs_t{Type: btrfs, Bfree: 75, Bavail: 2}, false},
		"ext4 reserves blocks for root":               {unix.Statfs_t{Type: ext4, Bfree: 75}, false},
		"it withholds the last ones":                  {unix.Statfs_t{Type: ext4, Bfree: 16}, true},
	} {
		t.Run(name, func(t *testing.T) {
			test.fs.Bsize = 1 << 20
			test.fs.Blocks = 200
			if got := lacksRoom(&test.fs); got != test.want {
				t.Errorf("lacksRoom() = %t", got)
			}
		})
	}
}
