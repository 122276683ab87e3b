package kubelet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadLog_ReturnsTheEndOfTheOutput(t *testing.T) {
	const prefix = "2026-01-02T03:04:05.000000006Z stderr "
	path := filepath.Join(t.TempDir(), "0.log")
	log := strings.Repeat(prefix+"F usage\n", maxLogBytes/10) + prefix + "F \n" + prefix + "P Error: a long\n" + prefix + "F  line\n"
	if err := os.WriteFile(path, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	got := readLog(path)
	if rest := strings.ReplaceAll(got, "usage\n", ""); rest != "\nError: a long line\n" || len(got) > maxLogBytes {
		t.Errorf("readLog() = %d bytes that end in %q", len(got), rest)
	}
}

func TestDecodeLog_ReadsBothFormats(t *testing.T) {
	const suffix = `,"stream":"stderr","time":"2026-01-02T03:04:05.000000006Z"}` + "\n"
	for name, test := range map[string]struct{ log, want string }{
		"Docker": {
			log:  `{"log":"Error: unknown flag: --leader-elcet\n"` + suffix + `{"log":"\u003cnil\u003e\n"` + suffix,
			want: "Error: unknown flag: --leader-elcet\n<nil>\n",
		},
		"a line that Docker has split": {
			log:  `{"log":"a long"` + suffix + `{"log":" line\n"` + suffix,
			want: "a long line\n",
		},
		"an entry that Docker is still writing": {
			log:  `{"log":"first\n"` + suffix + `{"log":"one two three four five`,
			want: "first\n",
		},
		"a program that logs JSON through the CRI": {
			log:  `2026-01-02T03:04:05.000000006Z stderr F {"log":"text"}` + "\n",
			want: `{"log":"text"}` + "\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := decodeLog(test.log); got != test.want {
				t.Errorf("decodeLog() = %q, want %q", got, test.want)
			}
		})
	}
}
