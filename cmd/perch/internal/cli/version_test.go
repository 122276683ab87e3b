package cli

import (
	"runtime/debug"
	"testing"
)

func TestDescribeBuild_NamesARelease(t *testing.T) {
	const hash = "78eea5fe0123456789abcdef0123456789abcdef"
	for name, tt := range map[string]struct{ module, revision, wantVersion, wantCommit string }{
		"no build information":       {"", "", "v0.5.0-dev", ""},
		"a source archive":           {"(devel)", "", "v0.5.0-dev", ""},
		"a repository without tags":  {"v0.0.0-20261230030155-78eea5fe0123", "", "v0.5.0-dev.g78eea5fe0123", hash[:12]},
		"a commit after another tag": {"v0.4.1-0.20261230030155-78eea5fe0123", hash, "v0.5.0-dev.g78eea5fe0123", hash},
		"uncommitted changes":        {"v0.0.0-20261230030155-78eea5fe0123+dirty", hash, "v0.5.0-dev.g78eea5fe0123+dirty", hash},
		"a tag":                      {"v0.5.0-rc.1", "", "v0.5.0-rc.1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			info := &debug.BuildInfo{Main: debug.Module{Version: tt.module}}
			if tt.revision != "" {
				info.Settings = []debug.BuildSetting{{Key: "vcs.revision", Value: tt.revision}}
			}
			if version, commit := describeBuild("v0.5.0", info); version != tt.wantVersion || commit != tt.wantCommit {
				t.Errorf("got %q and %q, want %q and %q", version, commit, tt.wantVersion, tt.wantCommit)
			}
		})
	}
}
