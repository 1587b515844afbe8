package cli

import (
	"bytes"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestVersion(t *testing.T) {
	noBuildInfo := func() (*debug.BuildInfo, bool) { return nil, false }
	withVCSInfo := func() (*debug.BuildInfo, bool) {
		return &debug.BuildInfo{Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: "6372a63f00"},
			{Key: "vcs.time", Value: "2026-12-24T03:03:44Z"},
		}}, true
	}

	for _, c := range []struct {
		commit string
		build  func() (*debug.BuildInfo, bool)
		want   string
	}{
		{"6372a63f00 1798081424 ", noBuildInfo, "0.13.0-dev+20261224030344.6372a63"},
		{"6372a63f00 1798081424 v0.4.0", noBuildInfo, "0.4.0"},
		{"6372a63f00 1798081424 v0.3.0-rc1", noBuildInfo, "0.3.0-rc1"},
		{"6372a63f00 1798081424 v0.4.0-14-g6372a63", noBuildInfo, "0.13.0-dev+20261224030344.6372a63"},
		// an old git
		{"6372a63f00 1798081424 %(describe:match=v[0-9]*)", noBuildInfo, "0.13.0-dev+20261224030344.6372a63"},
		{"$Format:%H %ct$", noBuildInfo, "0.13.0-dev"},
		// Neither git nor an archive from git.
		{"", withVCSInfo, "0.13.0-dev+20261224030344.6372a63"},
		{"", noBuildInfo, "0.13.0-dev"},
	} {
		if got := version(c.commit, c.build); got != c.want {
			t.Errorf("version of %q: %s, not %s", c.commit, got, c.want)
		}
	}
}

func TestRootCommandHasVersionFlag(t *testing.T) {
	var out bytes.Buffer
	root := Group(&cobra.Command{Use: "dfsx"}, &cobra.Command{Use: "verb", Run: func(*cobra.Command, []string) {}})
	root.SetOut(&out)
	root.SetArgs([]string{"--version"})
	if code := Main(t.Context(), root, &out); code != OK || !strings.HasPrefix(out.String(), "dfsx "+Version+" go") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
