package powercut

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

var everywhere = func(string) bool { return true }

// written is a disk on which a file was replaced by a rename, up to a step.
func written(t *testing.T, steps int) *Disk {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "f"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	disk, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []func(){
		func() { disk.Create(".f"); disk.Write(".f", "new") },
		func() { disk.Sync(".f") },
		func() { disk.Rename(".f", "f") },
		func() { disk.Sync(".") },
	}[:steps] {
		step()
	}
	return disk
}

func TestWhatIsLeftOfAReplacedFile(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps int
		loss  Loss
		want  map[string]string
	}{
		{"nothing is lost", 4, Loss{}, map[string]string{"f": "new"}},
		{"all was synced", 4, Loss{Data: true, In: everywhere}, map[string]string{"f": "new"}},
		{"the name was not", 3, Loss{Data: true, In: everywhere}, map[string]string{"f": "old"}},
		{"the name was not, and survives", 3, Loss{Data: true}, map[string]string{"f": "new"}},
		{"the content was not", 1, Loss{Data: true}, map[string]string{"f": "old", ".f": ""}},
		{"the content was not, and survives", 1, Loss{}, map[string]string{"f": "old", ".f": "new"}},
	} {
		if got := written(t, c.steps).After(c.loss); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestANewFolderIsLostWithAllThatWasSyncedInIt(t *testing.T) {
	disk, err := Read(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	disk.Mkdir("d")
	disk.Create("d/f")
	disk.Write("d/f", "new")
	disk.Sync("d/f")
	disk.Sync("d")
	if got := disk.After(Loss{In: everywhere}); len(got) != 0 {
		t.Errorf("left is %q", got)
	}
	disk.Sync(".")
	left := disk.After(Loss{Data: true, In: everywhere})
	if want := map[string]string{"d/": "", "d/f": "new"}; !reflect.DeepEqual(left, want) {
		t.Errorf("left is %q", left)
	}
	dir := t.TempDir()
	if err := Materialise(dir, left); err != nil {
		t.Fatal(err)
	}
	if data, err := os.ReadFile(filepath.Join(dir, "d", "f")); err != nil || string(data) != "new" {
		t.Error(string(data), err)
	}
}
