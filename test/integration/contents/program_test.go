//go:build packages

package contents

import (
	"bytes"
	"debug/buildinfo"
	"debug/elf"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func TestTheProgramIsStaticAndOfTheRightArchitecture(t *testing.T) {
	machines := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}
	digests := map[string]string{}
	each(t, func(t *testing.T, b built) {
		program := b.files["/usr/bin/perch"]
		parsed, err := elf.NewFile(bytes.NewReader(program.data))
		if err != nil {
			t.Fatal(err)
		}
		if parsed.Machine != machines[b.arch] {
			t.Errorf("it is for %v", parsed.Machine)
		}
		if libraries, err := parsed.ImportedLibraries(); err != nil || len(libraries) > 0 {
			t.Errorf("it needs %v (%v)", libraries, err)
		}
		for _, segment := range parsed.Progs {
			if segment.Type == elf.PT_INTERP {
				t.Error("it needs a dynamic loader")
			}
		}
		settings := map[string]string{}
		for _, setting := range info(t, b).Settings {
			settings[setting.Key] = setting.Value
		}
		if settings["-trimpath"] != "true" || settings["CGO_ENABLED"] != "0" || settings["vcs.modified"] != "" {
			t.Errorf("it was built with %v", settings)
		}
		if other, seen := digests[b.arch]; seen && other != program.digest() {
			t.Error("the deb and the rpm have different programs")
		}
		digests[b.arch] = program.digest()
	})
}

func info(t *testing.T, b built) *buildinfo.BuildInfo {
	t.Helper()
	read, err := buildinfo.Read(bytes.NewReader(b.files["/usr/bin/perch"].data))
	if err != nil {
		t.Fatal(err)
	}
	return read
}

// bom is what this test reads of a CycloneDX document.
type bom struct {
	BOMFormat   string
	SpecVersion string
	Metadata    struct {
		Component struct{ Name, Version string }
	}
	Components []struct {
		Name, Version, PURL string
		Hashes              []struct{ Alg, Content string }
	}
}

func TestTheBillOfMaterialsNamesEveryModuleOfTheProgram(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		var bill bom
		if err := json.Unmarshal(b.files["/usr/share/doc/perch/sbom.cdx.json"].data, &bill); err != nil {
			t.Fatal(err)
		}
		if bill.BOMFormat != "CycloneDX" || bill.SpecVersion != "1.6" {
			t.Errorf("it is %s %s", bill.BOMFormat, bill.SpecVersion)
		}
		listed := map[string]string{}
		for _, component := range bill.Components {
			for _, hash := range component.Hashes {
				if hash.Alg == "SHA-256" {
					listed[component.Name+" "+component.Version] = hash.Content
				}
			}
			if !strings.HasPrefix(component.PURL, "pkg:golang/"+component.Name+"@"+component.Version) {
				t.Errorf("%s has the address %s", component.Name, component.PURL)
			}
		}
		read := info(t, b)
		if bill.Metadata.Component.Name != read.Main.Path || bill.Metadata.Component.Version == "" {
			t.Errorf("it is about %+v", bill.Metadata.Component)
		}
		for _, module := range read.Deps {
			if module.Replace != nil {
				module = module.Replace
			}
			sum, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(module.Sum, "h1:"))
			if err != nil || len(sum) == 0 {
				t.Fatalf("%s has the sum %q: %v", module.Path, module.Sum, err)
			}
			if got := listed[module.Path+" "+module.Version]; got != hex.EncodeToString(sum) {
				t.Errorf("%s %s is listed with the hash %q", module.Path, module.Version, got)
			}
		}
		if len(read.Deps) < 50 || len(bill.Components) < len(read.Deps) {
			t.Errorf("%d modules, %d components", len(read.Deps), len(bill.Components))
		}
	})
}

// The commands are asked for themselves: what --help offers has a page, and no page is about anything else.
func TestEveryCommandHasAManPage(t *testing.T) {
	each(t, func(t *testing.T, b built) {
		if b.arch != runtime.GOARCH {
			t.Skipf("this machine cannot run it")
		}
		program := filepath.Join(t.TempDir(), "perch")
		if err := os.WriteFile(program, b.files["/usr/bin/perch"].data, 0o700); err != nil { //nolint:gosec // it is run
			t.Fatal(err)
		}
		want := []string{"/usr/share/man/man5/perch-fleet.yaml.5.gz", "/usr/share/man/man5/perch.yaml.5.gz"}
		for _, words := range commands(t, program, nil) {
			name := strings.Join(append([]string{"perch"}, words...), "-")
			want = append(want, "/usr/share/man/man1/"+name+".1.gz")
		}
		var got []string
		for name, f := range b.files {
			if strings.HasPrefix(name, "/usr/share/man/") && !f.mode.IsDir() {
				got = append(got, name)
				checkPage(t, name, gunzip(t, f.data))
			}
		}
		slices.Sort(want)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// commands lists a command and all those below it.
func commands(t *testing.T, program string, words []string) [][]string {
	t.Helper()
	all := [][]string{words}
	help := run(t, program, append(slices.Clone(words), "--help")...)
	_, usage, _ := strings.Cut(help, "\nUsage:\n")
	otherHeadings := []string{"Aliases", "Examples", "Flags", "Global Flags", "Additional help topics"}
	var list string
	for paragraph := range strings.SplitSeq(usage, "\n\n") {
		heading, group, hasHeading := strings.Cut(paragraph, ":\n")
		if hasHeading && !strings.HasPrefix(heading, " ") && !slices.Contains(otherHeadings, heading) {
			list += strings.TrimSuffix(group, "\n") + "\n"
		}
	}
	for line := range strings.Lines(list) {
		if name := strings.Fields(line)[0]; name != "help" {
			all = append(all, commands(t, program, append(slices.Clone(words), name))...)
		}
	}
	return all
}

// checkPage wants a page that man shows without a complaint.
func checkPage(t *testing.T, name string, page []byte) {
	t.Helper()
	show := exec.Command("man", "--warnings=w", "-l", "-")
	show.Env = append(os.Environ(), "MANWIDTH=200", "LC_ALL=C.UTF-8")
	show.Stdin = bytes.NewReader(page)
	var complaints bytes.Buffer
	show.Stderr = &complaints
	out, err := show.Output()
	if err != nil || complaints.Len() > 0 {
		t.Errorf("%s: %v: %s", name, err, complaints.String())
	}
	for _, section := range []string{"NAME", "SYNOPSIS", "DESCRIPTION"} {
		if !strings.Contains(string(out), "\n"+section+"\n") {
			t.Errorf("%s has no section %s", name, section)
		}
	}
}
