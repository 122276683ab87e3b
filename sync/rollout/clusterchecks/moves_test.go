package clusterchecks

import (
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestMovesAPIServer(t *testing.T) {
	newSet := func(flag string) render.Manifests {
		if flag == "" {
			return nil
		}
		m, err := render.Parse("api.yaml", fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\nmetadata: {name: api}\n"+
			"spec: {containers: [{name: api, image: api, command: [kube-apiserver, %s]}]}\n", flag))
		if err != nil {
			t.Fatal(err)
		}
		return render.Manifests{m}
	}
	for _, tt := range []struct {
		name, before, after string
		want                bool
	}{
		{name: "another port", before: "--secure-port=6443", after: "--secure-port=7443", want: true},
		{name: "another address", before: "--v=2", after: "--bind-address=192.0.2.11", want: true},
		{name: "another flag", before: "--v=2", after: "--v=3"},
		{name: "the first server", after: "--v=2"},
		{name: "a set without the server", before: "--v=2"},
	} {
		if got := MovesAPIServer(newSet(tt.before), newSet(tt.after)); got != tt.want {
			t.Errorf("%s: MovesAPIServer() = %t, want %t", tt.name, got, tt.want)
		}
	}
}
