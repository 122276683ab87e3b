package scaffold

import (
	"slices"
	"strings"
	"testing"
)

// These are copies of the headers in existing repositories, so that rewording the product's constants fails the tests.
const (
	earlierPatchHeader = `# Where this node differs from base. Each change follows a test of what base has there, so that an edit of base fails here and is not lost.
# Then correct the tests and the list indexes. perch init --into regenerates this file, unless you add a comment or edit a change.
`
	earlierOmissionsHeader = `# This node did not run these parts of the repository when perch init --into read its manifests, so this patch removes them.
# To restore them, delete this file and its entry in the kustomization. The Pod restarts for that.
`
)

func TestAdd_RecognizesEarlierPatchHeader(t *testing.T) {
	const file = "overlays/cp-2/etcd-patch.yaml"
	for name, test := range map[string]struct {
		old, edited string
		isKept      bool
	}{
		"an unedited patch is regenerated": {},
		"an edited patch is kept":          {old: "state=existing", edited: "state=new", isKept: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newLegacyFleet(t, "1.36", "cp-1", "cp-2")
			f.replace(file, patchHeader, earlierPatchHeader)
			f.replace(file, test.old, test.edited)
			before := f.read(file)
			f.adopt("cp-2", kubeadmFiles(t, "1.37", "cp-2"))
			isKept := f.read(file) == before
			hasSecondPatch := f.read("overlays/cp-2/etcd-2-patch.yaml") != ""
			if isKept != test.isKept || hasSecondPatch != test.isKept {
				t.Errorf("kept %v, second patch %v:\n%s", isKept, hasSecondPatch, f.read(file))
			}
		})
	}
}

func TestAdd_RecognizesEarlierOmissionsHeader(t *testing.T) {
	const file = "overlays/cp-1/kube-scheduler-omissions-patch.yaml"
	f := newLegacyFleet(t, "1.37", "cp-1")
	f.replace("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --v=4\n")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	f.replace(file, omissionsHeader, earlierOmissionsHeader)

	r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	if !slices.Equal(r.OmissionPatches, []string{file}) || !slices.Equal(r.LostFlags, []string{"kube-scheduler --v"}) {
		t.Errorf("omission patches %v, lost flags %v", r.OmissionPatches, r.LostFlags)
	}
	if text := f.read(file); !strings.HasPrefix(text, earlierOmissionsHeader) {
		t.Errorf("the patch of an unchanged node was rewritten:\n%s", text)
	}
}

func TestAdd_RecognizesPatchThatAddsField(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1")
	before := f.files()
	f.adopt("cp-1", editedKubeadmFiles(t, "1.37", "cp-1", "  hostNetwork: true\n", "  hostNetwork: true\n  hostname: cp-1\n"))
	f.wantText("overlays/cp-1/kube-apiserver-patch.yaml", "value: null\n")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	wantSameFiles(t, f.files(), before)
}
