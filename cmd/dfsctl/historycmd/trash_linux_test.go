package historycmd

import (
	"os"
	"path/filepath"
	"testing"

	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
)

func TestTrashPathDoesNotFollowFinalSymlink(t *testing.T) {
	point := peerconf.ResolveParent(t.TempDir())
	if err := os.Mkdir(filepath.Join(point, "target"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("target", filepath.Join(point, "link")); err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]string{
		"":             "/",
		"/link":        "/link",
		"/link/":       "/link",
		"/link/gone":   "/target/gone",
		"/link/gone/f": "/target/gone/f",
	} {
		if _, got, _ := nameInMount([]mounttab.Mount{{Point: point}}, point+path); got != want {
			t.Errorf("%q is %q, want %q", path, got, want)
		}
	}
}
