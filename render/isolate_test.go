package render

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"sigs.k8s.io/kustomize/kyaml/filesys"
)

const childArgument = "render-child"

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == childArgument {
		os.Exit(Child(os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// inItsOwnProcess has the builds of one test run by this test's own binary.
func inItsOwnProcess(t *testing.T) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	stop := Isolate(self, childArgument)
	t.Cleanup(func() {
		stop()
		Isolate()
	})
}

// nested are bases that include each other, with a prefix each, a component and a patch.
func nested() fstest.MapFS {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	return fstest.MapFS{
		"o/kustomization.yaml": file("resources: [../b, p.yaml]\nnamePrefix: x-\ncomponents: [../c]\npatches: [{target: {kind: Pod}, patch: '[{\"op\": \"add\", \"path\": \"/metadata/labels\", \"value\": {\"a\": \"1\"}}]'}]\n"),
		"o/p.yaml":             file(pod("p")),
		"b/kustomization.yaml": file("resources: [q.yaml]\n"),
		"b/q.yaml":             file(pod("q")),
		"c/kustomization.yaml": file("apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\nnameSuffix: -y\n"),
	}
}

func TestAProcessOfItsOwnRendersTheSame(t *testing.T) {
	want, err := Overlays(context.Background(), nested(), []string{"o"}, "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	inItsOwnProcess(t)
	got, err := Overlays(context.Background(), nested(), []string{"o"}, "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 2 || got.Digest() != want.Digest() {
		t.Errorf("got %v, want %v", got, want)
	}
	for i := range got {
		if string(got[i].Bytes(1)) != string(want[i].Bytes(1)) || got[i].origin != want[i].origin {
			t.Errorf("got %s from %q\n%s\nwant %s from %q\n%s", got[i], got[i].origin, got[i].Bytes(1), want[i], want[i].origin, want[i].Bytes(1))
		}
	}
}

func TestWhatIsWrongIsSaidTheSameByAProcessOfItsOwn(t *testing.T) {
	tree := nested()
	tree["o/kustomization.yaml"] = &fstest.MapFile{Data: []byte("resources: [../b, p.yaml]\npatches: [{target: {kind: Pod}, patch: '[{\"op\": \"remove\", \"path\": \"/spec/nothing\"}]'}]\n")}
	_, want := Overlays(context.Background(), tree, []string{"o"}, "cp-1")
	inItsOwnProcess(t)
	_, got := Overlays(context.Background(), tree, []string{"o"}, "cp-1")
	if got == nil || want == nil || got.Error() != want.Error() {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// A build that took too long must not block the next one, which may be of the fix.
func TestACancelledBuildLetsTheNextOneRun(t *testing.T) {
	short := defaultLimits
	short.timeout = 200 * time.Millisecond
	_, err := renderer{limits: short, run: newChildRunner([]string{"/bin/sleep", "100"}, short)}.renderOverlays(context.Background(), nested(), []string{"o"}, "cp-1")
	if err == nil || !strings.Contains(err.Error(), "timed out") {
		t.Fatalf("got %v", err)
	}
	inItsOwnProcess(t)
	if _, err := Overlays(context.Background(), nested(), []string{"o"}, "cp-1"); err != nil {
		t.Error(err)
	}
}

func TestOfAnEndlessAnswerNoMoreIsKeptThanAllowed(t *testing.T) {
	Isolate("/usr/bin/yes")
	t.Cleanup(func() { Isolate() })
	memory := filesys.MakeFsInMemory()
	if err := memory.WriteFile(memoryRoot+"/o/kustomization.yaml", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := newChildRunner(childCommand, defaultLimits)(memory, memoryRoot+"/o"); err == nil || !strings.Contains(err.Error(), "rendered output exceeds") {
		t.Errorf("got %v", err)
	}
}

// A process that could not be started, or was killed, says nothing about the commit: it is tried again.
func TestAProcessThatDoesNotRunIsNotTheRepositorysFault(t *testing.T) {
	for _, command := range []string{"/nonexistent", "/bin/false"} {
		Isolate(command)
		t.Cleanup(func() { Isolate() })
		_, err := Overlays(context.Background(), nested(), []string{"o"}, "cp-1")
		var problems Problems
		if err == nil || errors.As(err, &problems) {
			t.Errorf("%s: got %v", command, err)
		}
	}
}
