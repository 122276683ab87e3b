package fleet

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestAMirrorPodIsFoundAndDeletedByItsUID(t *testing.T) {
	server := newServer(t)
	mirrors := Mirrors{Kubeconfig: server.kubeconfig(t, "token: t"), Node: "CP-1"}
	etcd := render.Manifest{Namespace: "kube-system", Name: "etcd"}
	server.answers(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"kind": "PartialObjectMetadata", "metadata": {"uid": "m1", "annotations": {"perch/digest": "d1"}}}`)
	})
	if uid, digest, err := mirrors.Find(t.Context(), etcd); uid != "m1" || digest != "d1" || err != nil {
		t.Errorf("found %q, %q, %v", uid, digest, err)
	}
	if err := mirrors.Delete(t.Context(), etcd, "m1"); err != nil {
		t.Error(err)
	}
	const path = "/api/v1/namespaces/kube-system/pods/etcd-cp-1"
	got := server.got()
	if len(got) != 2 || got[0] != "GET "+path+" " || !strings.HasPrefix(got[1], "DELETE "+path+"?") ||
		!strings.Contains(got[1], `"gracePeriodSeconds":0`) || !strings.Contains(got[1], `"preconditions":{"uid":"m1"}`) {
		t.Errorf("asked for %q", got)
	}
}

func TestWhatAnAPIServerSaysOfAMirrorPod(t *testing.T) {
	server := newServer(t)
	mirrors := Mirrors{Kubeconfig: server.kubeconfig(t, "token: t"), Node: "cp-1"}
	for code, c := range map[int]struct{ found, deleted bool }{ // whether that is an answer to the question
		http.StatusNotFound:            {true, true},
		http.StatusConflict:            {false, true}, // there is another one by now
		http.StatusForbidden:           {false, false},
		http.StatusInternalServerError: {false, false},
	} {
		server.answers(respond(code, "no"))
		uid, digest, err := mirrors.Find(t.Context(), render.Manifest{})
		if uid != "" || digest != "" || (err == nil) != c.found {
			t.Errorf("%d: found %q, %q, %v", code, uid, digest, err)
		}
		if errors.Is(err, fs.ErrPermission) != (code == http.StatusForbidden) {
			t.Errorf("%d: got the error %v, want fs.ErrPermission only for a forbidden request", code, err)
		}
		if err := mirrors.Delete(t.Context(), render.Manifest{}, "m1"); (err == nil) != c.deleted {
			t.Errorf("%d: deleted, %v", code, err)
		}
	}
}

func TestMirrorPodsAreRenewableIfTheKubeletsCredentialCanBeUsed(t *testing.T) {
	server := newServer(t)
	if err := (Mirrors{Kubeconfig: server.kubeconfig(t, "token: t")}).CheckRenewable(); err != nil {
		t.Error(err)
	}
	for _, path := range []string{t.TempDir() + "/none", write(t, "half")} {
		if (Mirrors{Kubeconfig: path}).CheckRenewable() == nil {
			t.Errorf("%s can be used", path)
		}
	}
	if got := server.got(); !slices.Equal(got, nil) {
		t.Errorf("the API server was asked: %q", got)
	}
}
