package manifestdir_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// settled is a folder whose one file nobody has touched for a moment that is longer than the kernel's clock is coarse.
func settled(t *testing.T, content string) (dir, file string) {
	t.Helper()
	const moment = 50 * time.Millisecond
	t.Cleanup(manifestdir.SettlesIn(moment))
	dir = t.TempDir()
	write(t, dir, "a.yaml", content)
	time.Sleep(2 * moment)
	return dir, filepath.Join(dir, "a.yaml")
}

func TestWhatNobodyChangesIsReadOnce(t *testing.T) {
	dir, _ := settled(t, "notes") // of which nothing could be known but by reading them
	folder, times := manifestdir.New(dir), 0
	folder.Parse = func(file string, data []byte) (render.Manifest, error) {
		times++
		return render.Parse(file, data)
	}
	for range 3 {
		scan, err := folder.Scan()
		if err != nil || len(scan.UnmanagedFiles(nil)) != 1 {
			t.Errorf("%v, %v", scan.UnmanagedFiles(nil), err)
		}
	}
	if times != 1 {
		t.Errorf("it was read %d times", times)
	}
}

func TestAnEditShowsHoweverItIsMade(t *testing.T) {
	before, after := pod("a", "x:1"), pod("a", "x:2")
	for name, edit := range map[string]func(t *testing.T, file string){
		"written over, of the same size": func(t *testing.T, file string) { write(t, filepath.Dir(file), "a.yaml", after) },
		"and with the time that it had": func(t *testing.T, file string) {
			info, err := os.Stat(file)
			if err != nil {
				t.Fatal(err)
			}
			write(t, filepath.Dir(file), "a.yaml", after)
			if err := os.Chtimes(file, info.ModTime(), info.ModTime()); err != nil {
				t.Fatal(err)
			}
		},
		"replaced": func(t *testing.T, file string) {
			write(t, filepath.Dir(file), ".new", after)
			if err := os.Rename(filepath.Join(filepath.Dir(file), ".new"), file); err != nil {
				t.Fatal(err)
			}
		},
		"replaced by a link": func(t *testing.T, file string) {
			elsewhere := t.TempDir()
			write(t, elsewhere, "b.yaml", after)
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(filepath.Join(elsewhere, "b.yaml"), file); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, file := settled(t, before)
			folder := manifestdir.New(dir)
			if got := image(t, folder); got != "x:1" {
				t.Fatal(got)
			}
			edit(t, file)
			if got := image(t, folder); got != "x:2" {
				t.Errorf("after the edit its image is %s", got)
			}
		})
	}
}

// What was written a moment ago may be written again before the clock of the file system goes on.
func TestWhatWasJustWrittenIsReadAgain(t *testing.T) {
	dir := t.TempDir()
	folder := manifestdir.New(dir)
	for range 200 {
		for _, want := range []string{"x:1", "x:2"} {
			write(t, dir, "a.yaml", pod("a", want))
			if got := image(t, folder); got != want {
				t.Fatalf("its image is %s, and %s was written", got, want)
			}
		}
	}
}

func image(t *testing.T, folder *manifestdir.Dir) string {
	t.Helper()
	scan, err := folder.Scan()
	if err != nil || len(scan.Pods()) != 1 {
		t.Fatalf("%v, %v", scan.Pods(), err)
	}
	return scan.Pods()[0].Pod.Spec.Containers[0].Image
}
