package scaffold

import (
	"slices"
	"strings"
	"testing"
)

// These are copies of the headers in existing repositories, so that rewording the product's constants fails the tests.
const (
	storedFirstHeader = `# Where this node differs from base in more than its values. Places in a list are numbers: each is preceded by a test, so that
# a list of base that changes before that place is an error and not another Pod. Then correct the numbers.
`
	storedSecondHeader = `# Where this node differs from base in more than its values. Each change is preceded by a test of what base has there, so that an edit of
# base is an error here and not lost. Then correct the tests, and the places in lists, which are numbers.
`
	storedThirdHeader = `# Where this node differs from base. Each change follows a test of what base has there, so that an edit of base fails here and is not lost.
# Then correct the tests and the list indexes. perch init --into regenerates this file, unless you add a comment or edit a change.
`
	storedOmissionsHeader = `# This node did not run these parts of the repository when perch init --into read its manifests, so this patch removes them.
# To restore them, delete this file and its entry in the kustomization. The Pod restarts for that.
`
)

const (
	schedulerPatchFile  = "overlays/cp-1/kube-scheduler-patch.yaml"
	schedulerPatchEntry = `patches:
- path: kube-scheduler-patch.yaml
  target: {kind: Pod, namespace: kube-system, name: kube-scheduler}
`
	// schedulerOperations adds a flag, as a generated patch does.
	schedulerOperations = `- op: test
  path: /spec/containers/0/command/1
  value: --authentication-kubeconfig=/etc/kubernetes/scheduler.conf
- op: add
  path: /spec/containers/0/command/1
  value: --v=4
`
	schedulerPatchBody = "# checksum: f0f50542b49f\n" + schedulerOperations
)

func TestAdd_ReplacesOnlyGeneratedPatches(t *testing.T) {
	const appended = "- op: add\n  path: /spec/containers/0/command/-\n  value: --profiling=false\n"
	const tested = "- op: test\n  path: /spec/hostname\n  value: null\n- op: add\n  path: /spec/hostname\n  value: a\n"
	editedBody := strings.Replace(schedulerPatchBody, "--v=4", "--v=5", 1)
	for name, test := range map[string]struct {
		text   string
		isKept bool
	}{
		"the present header":                  {text: patchHeader + schedulerPatchBody},
		"the first header":                    {text: storedFirstHeader + schedulerOperations},
		"the second header":                   {text: storedSecondHeader + schedulerOperations},
		"the third header":                    {text: storedThirdHeader + schedulerPatchBody},
		"a comment":                           {text: patchHeader + schedulerPatchBody + "# Keep this.\n", isKept: true},
		"a further change with a test":        {text: patchHeader + schedulerPatchBody + tested, isKept: true},
		"the second header, with an addition": {text: storedSecondHeader + schedulerOperations + appended, isKept: true},
		"the third header, with an edit":      {text: storedThirdHeader + editedBody, isKept: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newOverlayFleet(t, "1.37", schedulerPatchEntry)
			f.write(schedulerPatchFile, test.text)
			f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
			if isKept := f.read(schedulerPatchFile) == test.text; isKept != test.isKept {
				t.Errorf("kept %v; the kustomization is\n%s", isKept, f.read(cp1Kustomization))
			}
		})
	}
}

func TestAdd_KeepsPatchThatUserPatchDependsOn(t *testing.T) {
	const dependent = "- target: {name: kube-scheduler}\n  patch: '- {op: test, path: /spec/containers/0/command/1, value: --v=4}'\n"
	f := newOverlayFleet(t, "1.37", schedulerPatchEntry+dependent)
	f.write(schedulerPatchFile, patchHeader+schedulerPatchBody)
	before := f.read(cp1Kustomization)
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	if got := f.read(cp1Kustomization); !strings.HasPrefix(got, before) {
		t.Errorf("the kustomization is\n%s", got)
	}
}

func TestAdd_KeepsCommentsOfRemovedPatch(t *testing.T) {
	f := newOverlayFleet(t, "1.37", schedulerPatchEntry)
	f.write(schedulerPatchFile, patchHeader+schedulerPatchBody)
	f.replace(cp1Kustomization, "- path: kube-scheduler-patch.yaml\n", "# Verbose.\n- path: kube-scheduler-patch.yaml # for now\n")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	f.wantText(cp1Kustomization, "# Verbose.\n", "# for now\n")
	if got := f.read(cp1Kustomization); strings.Contains(got, "patch") {
		t.Errorf("the kustomization is\n%s", got)
	}
}

func TestAdd_RecognizesStoredOmissionsHeader(t *testing.T) {
	const file = "overlays/cp-1/kube-apiserver-omissions-patch.yaml"
	f := newCustomizedFleet(t, "1.37")
	f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	f.replace(file, omissionsHeader, storedOmissionsHeader)

	r := f.adopt("cp-1", kubeadmFiles(t, "1.37", "cp-1"))
	if !slices.Equal(r.OmissionPatches, []string{file}) || len(r.LostFlags) != 2 {
		t.Errorf("omission patches %v, lost flags %v", r.OmissionPatches, r.LostFlags)
	}
	if text := f.read(file); !strings.HasPrefix(text, storedOmissionsHeader) {
		t.Errorf("the patch of an unchanged node was rewritten:\n%s", text)
	}
}

func TestParseGeneratedPatch_RecognizesTestForMissingField(t *testing.T) {
	data, err := patchFile{operations: []operation{
		{Op: "test", Path: "/spec/hostname", Value: jsonNull},
		{Op: "add", Path: "/spec/hostname", Value: "cp-1"},
	}}.encode()
	if _, isGenerated := parseGeneratedPatch(data); err != nil || !isGenerated {
		t.Errorf("error %v; the patch is not recognized:\n%s", err, data)
	}
}
