package volumes_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/volumes"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newSecretDir returns a volumes directory, and a volume with a Secret that it can decrypt.
func newSecretDir(t *testing.T) (*volumes.Dir, configmap.Directory) {
	t.Helper()
	f, _ := encrypted(t)
	identity := filepath.Join(t.TempDir(), "age.txt")
	key(t, identity, "age.txt")
	return volumes.New(filepath.Join(t.TempDir(), "volumes"), identity), f
}

func TestDir_RestoresModeBeforeWriting(t *testing.T) {
	d, secret := newSecretDir(t)
	must(t, d.Write(folder))
	writes := 0
	durable.FaultHook = func(path string) error {
		writes++
		if info, err := os.Stat(d.Path("")); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("%s is written while the directory has mode %v, %v", path, info.Mode(), err)
		}
		return nil
	}
	defer func() { durable.FaultHook = nil }()
	for _, operation := range []string{"create", "repair"} {
		writes = 0
		must(t, os.Chmod(d.Path(""), 0o755))
		must(t, d.Write(secret))
		if writes == 0 {
			t.Errorf("%s wrote nothing", operation)
		}
		must(t, os.Remove(filepath.Join(d.Path(secret.Digest()), "config.yaml")))
	}
}

func TestDir_WritesNoSecretIntoDirectoryOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a directory away")
	}
	d, secret := newSecretDir(t)
	must(t, d.Write(folder))
	must(t, os.Chown(d.Path(""), 1000, 1000))
	_, protectErr := d.Protect()
	for _, err := range []error{protectErr, d.Write(secret)} {
		if err == nil || !strings.Contains(err.Error(), "chown root "+d.Path("")) {
			t.Errorf("error = %v, want the command that fixes the owner", err)
		}
	}
	if d.Has(secret.Digest()) {
		t.Error("the Secret was written")
	}
}

func TestDir_StaysInsideItsDirectory(t *testing.T) {
	for name, run := range map[string]func(t *testing.T, d *volumes.Dir, outside string){
		"mount points stored by an earlier version": func(t *testing.T, d *volumes.Dir, _ string) {
			f := configmap.Directory{MountPoints: []string{".", "../sibling", "../../x"}, Files: folder.Files}
			must(t, d.Write(f))
			must(t, d.Write(f))
			if found, _, err := d.Differences(f); len(found) > 0 || err != nil {
				t.Errorf("differences = %q, %v; want none", found, err)
			}
		},
		"a file outside the volume": func(t *testing.T, d *volumes.Dir, _ string) {
			for _, path := range []string{"../../outside/new", "../" + folder.Digest() + "/new"} {
				if err := d.Write(configmap.Directory{Files: []configmap.File{{Path: path, Mode: 0o644}}}); err == nil {
					t.Errorf("%s was accepted", path)
				}
			}
		},
		"a name that is no digest": func(t *testing.T, d *volumes.Dir, _ string) {
			for _, name := range []string{"", ".", "..", "../outside", "/../../outside"} {
				must(t, d.Remove(name))
			}
		},
		"a link in place of the volume": func(t *testing.T, d *volumes.Dir, outside string) {
			must(t, os.RemoveAll(d.Path(folder.Digest())))
			must(t, os.Symlink(outside, d.Path(folder.Digest())))
			must(t, d.Remove(folder.Digest()))
			must(t, d.Write(folder))
		},
		"links inside the volume": func(t *testing.T, d *volumes.Dir, outside string) {
			for name, target := range map[string]string{"conf": outside, "added": outside, "policy.yaml": outside + "/kept"} {
				path := filepath.Join(d.Path(folder.Digest()), name)
				must(t, os.RemoveAll(path))
				must(t, os.Symlink(target, path))
			}
			must(t, d.Write(folder))
		},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			outside := filepath.Join(parent, "outside")
			must(t, os.Mkdir(outside, 0o700))
			must(t, os.WriteFile(filepath.Join(outside, "kept"), []byte("kept"), 0o600))
			before := tree(t, parent)
			d := volumes.New(filepath.Join(parent, "volumes"))
			must(t, d.Write(folder))

			run(t, d, outside)

			if got := tree(t, d.Path(folder.Digest())); got != whole {
				t.Errorf("the volume holds\n%s", got)
			}
			must(t, os.RemoveAll(d.Path("")))
			if got := tree(t, parent); got != before {
				t.Errorf("the parent directory holds\n%swant\n%s", got, before)
			}
		})
	}
}

// `perch plan` compares volumes while the agent may be writing one.
func TestDir_ComparingWritesNothing(t *testing.T) {
	d, secret := newSecretDir(t)
	must(t, d.Write(secret))
	must(t, os.Remove(d.Path(secret.Digest())+".sums"))
	must(t, os.Mkdir(d.Path(".new-"+folder.Digest()), 0o755))
	before := tree(t, d.Path(""))
	for _, reader := range []*volumes.Dir{d, volumes.New(d.Path(""))} {
		reader.Differences(secret)      //nolint:errcheck // The second reader has no key.
		reader.CheckDecryptable(secret) //nolint:errcheck // The second reader has no key.
	}
	if got := tree(t, d.Path("")); got != before {
		t.Errorf("the directory holds\n%swant\n%s", got, before)
	}
}

func TestDir_EditsOmitSecrets(t *testing.T) {
	d, f := newSecretDir(t)
	f.Files = append(f.Files,
		configmap.File{Path: "token", Mode: 0o600, Secret: true, Data: []byte("plain Secret")},
		configmap.File{Path: "link", Mode: 0o644})
	must(t, d.Write(f))
	dir := d.Path(f.Digest())
	for _, name := range []string{"config.yaml", "config.yaml~", "token", "policy.yaml", "link"} {
		must(t, os.RemoveAll(filepath.Join(dir, name)))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte("edited"), 0o600))
	}
	must(t, os.Remove(filepath.Join(dir, "link")))
	must(t, os.Symlink("token", filepath.Join(dir, "link")))
	edits, err := d.Edits(f)
	if err != nil || len(edits) != 1 || edits[0].Path != "policy.yaml" || string(edits[0].Actual) != "edited" {
		t.Errorf("edits = %q, %v; want only policy.yaml", edits, err)
	}
}
