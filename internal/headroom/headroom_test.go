package headroom

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestDisk_KeepsItsReserveFree(t *testing.T) {
	dir := t.TempDir()
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		t.Fatal(err)
	}
	free := int64(fs.Bavail) * int64(fs.Bsize)
	percent := int64(fs.Blocks) * int64(fs.Bsize) / 100
	watched := func(thresholds ...string) Disk {
		return Disk{Thresholds: thresholds, KubeletDirs: []string{"/missing", dir}}
	}
	// Each case is a percent away from its limit, because other tests write to the same disk.
	for name, test := range map[string]struct {
		disk        Disk
		percentLeft int64
		want        string
	}{
		"six percent suffice by default":          {Disk{}, 6, ""},
		"four percent do not":                     {Disk{}, 4, "5% of the file system"},
		"a threshold and a margin are left":       {watched("10%", "15%"), 17, ""},
		"the highest threshold counts":            {watched("15%", "10%"), 15, "eviction threshold of 15%"},
		"a threshold may be a quantity":           {watched(fmt.Sprint(20 * percent)), 20, "eviction threshold"},
		"a low threshold does not lower the rest": {watched("1%"), 4, "5% of the file system"},
		"100% disables a threshold":               {watched("100%"), 6, ""},
		"another file system has no thresholds":   {Disk{Thresholds: []string{"15%"}, KubeletDirs: []string{"/dev"}}, 6, ""},
		"a restore may use the reserve":           {Disk{HasNoReserve: true}, 1, ""},
		"a restore cannot use more":               {Disk{HasNoReserve: true}, -1, "too little free space"},
	} {
		t.Run(name, func(t *testing.T) {
			err := test.disk.Check(dir, free-test.percentLeft*percent)
			isExpected := errors.As(err, new(*SpaceError)) && strings.Contains(err.Error(), test.want)
			if (test.want == "" && err != nil) || (test.want != "" && !isExpected) {
				t.Errorf("Check() = %v, want %q", err, test.want)
			}
		})
	}
}
