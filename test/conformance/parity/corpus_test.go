package parity

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
)

// sample is one file that somebody might put into staticPodPath, and who takes it.
type sample struct {
	title    string
	data     []byte
	kubelet  bool // accepts it
	podcheck bool
	because  string // why podcheck is stricter
}

// placeholder stands for a name that no other sample has: the kubelet tells Pods apart by their names.
const placeholder = "POD_NAME"

// corpus reads corpus/*.txtar. Each file of an archive is a sample; its first lines, with "#!", say who takes it:
//
//	#! kubelet: accepts|refuses
//	#! podcheck: accepts|refuses
//	#! stricter because: the reason, where the kubelet accepts and podcheck refuses
//	#! quoted, if what follows is one Go string: for bytes that a text file cannot hold
func corpus(t *testing.T) (samples []sample) {
	t.Helper()
	archives, err := filepath.Glob("corpus/*.txtar")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no corpus: %v", err)
	}
	for _, path := range archives {
		archive, err := txtar.ParseFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range archive.Files {
			s, err := read(file)
			if err != nil {
				t.Fatalf("%s: %s: %v", path, file.Name, err)
			}
			s.title = strings.TrimSuffix(filepath.Base(path), ".txtar") + "/" + file.Name
			samples = append(samples, s)
		}
	}
	return samples
}

func read(file txtar.File) (s sample, err error) {
	text, quoted, said := string(file.Data), false, 0
	for strings.HasPrefix(text, "#! ") {
		var line string
		line, text, _ = strings.Cut(strings.TrimPrefix(text, "#! "), "\n")
		switch key, value, _ := strings.Cut(line, ": "); key {
		case "kubelet":
			s.kubelet, err = verdict(value)
			said++
		case "podcheck":
			s.podcheck, err = verdict(value)
			said++
		case "stricter because":
			s.because = value
		case "quoted":
			quoted = true
		default:
			err = fmt.Errorf("unknown line %q", line)
		}
		if err != nil {
			return s, err
		}
	}
	if quoted {
		text, err = strconv.Unquote(strings.TrimSpace(text))
	}
	s.data = []byte(text)
	switch {
	case err != nil:
		return s, err
	case said != 2:
		return s, fmt.Errorf("it must be said what the kubelet does and what podcheck does")
	case (s.because != "") != (s.kubelet && !s.podcheck):
		return s, fmt.Errorf("why podcheck is stricter must be said where it is, and only there")
	}
	return s, nil
}

func verdict(word string) (bool, error) {
	if word != "accepts" && word != "refuses" {
		return false, fmt.Errorf("%q is neither accepts nor refuses", word)
	}
	return word == "accepts", nil
}

// folder writes one file a sample, and gives each placeholder a name.
func folder(t *testing.T, samples []sample) string {
	t.Helper()
	dir := t.TempDir()
	for i := range samples {
		s := &samples[i]
		s.data = []byte(strings.ReplaceAll(string(s.data), placeholder, fmt.Sprintf("pod-%d", i)))
		if err := os.WriteFile(filepath.Join(dir, fileName(i)), s.data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func fileName(i int) string { return fmt.Sprintf("%04d.yaml", i) }
