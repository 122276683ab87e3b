package images

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

const refusal = "pull access denied, repository does not exist or may require authorization"

// onlyFor is a registry that knows one password, and repeats every other in its answer.
func onlyFor(password string) func(context.Context, *criv1.PullImageRequest) error {
	return func(_ context.Context, request *criv1.PullImageRequest) error {
		if request.Auth.GetPassword() != password {
			return status.Error(codes.Unknown, refusal+": "+request.Auth.GetPassword())
		}
		return nil
	}
}

func TestTheNodesCredentialsAreTriedAsTheKubeletWould(t *testing.T) {
	for _, c := range []struct {
		name, file, config, image string
		knows                     string // the password that the registry wants; empty: none
		pulls                     int
		want                      string // the reason; empty: the image is there
	}{
		{name: "a registry without credentials", file: "config.json", config: `{"auths": {"other.test": {"username": "u", "password": "right"}}}`, image: "r.test/e:1", pulls: 1},
		{name: "by host", file: "config.json", config: `{"auths": {"r.test": {"username": "u", "password": "right"}}}`, image: "r.test/e:1", knows: "right", pulls: 1},
		{name: "by glob, with auth", file: "config.json", config: `{"auths": {"https://*.test/v2/": {"auth": "dTpyaWdodA=="}}}`, image: "r.test/e:1", knows: "right", pulls: 1},
		{name: "the most specific first", file: "config.json", image: "r.test/a/e:1", knows: "right", pulls: 1,
			config: `{"auths": {"r.test": {"username": "u", "password": "general"}, "r.test/a": {"username": "u", "password": "right"}}}`},
		{name: "then the others", file: "config.json", image: "r.test/a/e:1", knows: "general", pulls: 2,
			config: `{"auths": {"r.test": {"username": "u", "password": "general"}, "r.test/a": {"username": "u", "password": "right"}}}`},
		{name: "a short name is docker.io's", file: "config.json", config: `{"auths": {"https://index.docker.io/v1/": {"username": "u", "password": "right"}}}`, image: "e:1", knows: "right", pulls: 1},
		{name: "the old file", file: ".dockercfg", config: `{"r.test": {"username": "u", "password": "right"}}`, image: "r.test/e:1", knows: "right", pulls: 1},
		{name: "never without those that are there", file: "config.json", config: `{"auths": {"r.test": {"username": "u", "password": "wrong"}}}`, image: "r.test/e:1", pulls: 1,
			want: refusal + ": …" + credentialProviderHint},
		{name: "all are wrong, and both say so alike", file: "config.json", image: "r.test/a/e:1", knows: "right", pulls: 2, want: refusal + ": …" + credentialProviderHint,
			config: `{"auths": {"r.test": {"username": "u", "password": "general"}, "r.test/a": {"username": "u", "password": "special"}}}`},
		{name: "a file that is no JSON", file: "config.json", config: `{`, image: "r.test/e:1", knows: "right", pulls: 1, want: refusal + ":" + credentialProviderHint},
		{name: "an entry that is no registry", file: "config.json", config: `{"auths": {"https://u:p@r.test:x": {}, "r.test": {"username": "u", "password": "right"}}}`,
			image: "r.test/e:1", knows: "right", pulls: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			write(t, filepath.Join(root, c.file), c.config)
			r := &runtime{refuse: onlyFor(c.knows)}
			err := newTestPuller(t, r, root).EnsureImages(t.Context(), render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "`+c.image+`"}`))}, nil)
			var unavailable *UnavailableError
			if c.want == "" && err != nil || c.want != "" && (!errors.As(err, &unavailable) || unavailable.Reason != c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if len(r.pulled) != c.pulls {
				t.Errorf("%d pulls, want %d", len(r.pulled), c.pulls)
			}
		})
	}
}

func TestAConfigThatIsPutRightIsSeenWithTheNextTry(t *testing.T) {
	root := t.TempDir()
	r := &runtime{refuse: onlyFor("right")}
	p := newTestPuller(t, r, root)
	set := render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "r.test/e:1"}`))}
	for _, password := range []string{"wrong", "right"} {
		write(t, filepath.Join(root, "config.json"), `{"auths": {"r.test": {"username": "u", "password": "`+password+`"}}}`)
		if err := p.EnsureImages(t.Context(), set, nil); (err == nil) != (password == "right") {
			t.Errorf("%s: %v", password, err)
		}
	}
}

func TestOnlyARefusalSpeaksOfCredentials(t *testing.T) {
	for said, is := range map[string]bool{
		"failed to resolve image: r.test/e:1: not found":  false,
		"dial tcp: i/o timeout":                           false,
		"unexpected status: 401 Unauthorized":             true,
		"unexpected status: 403 Forbidden":                true,
		"authorization failed: no basic auth credentials": true,
		"server message: insufficient_scope: x":           true,
		"r.test/e:403: not found":                         false,
		"no space left on device":                         false,
	} {
		r := &runtime{refuse: func(context.Context, *criv1.PullImageRequest) error { return status.Error(codes.Unknown, said) }}
		err := newTestPuller(t, r, t.TempDir()).EnsureImages(t.Context(), render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "r.test/e:1"}`))}, nil)
		if err == nil || strings.Contains(err.Error(), "config.json") != is {
			t.Errorf("%s: %v", said, err)
		}
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
