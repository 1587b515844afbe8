package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/net/fault"
)

// A copy of a data directory does not start while the original runs, and does not disturb it. Once the original has
// stopped, the copy is accepted.
func TestClonedDataDirIsRefusedWhileOriginalRuns(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		b.stop()

		clone := filepath.Join(dir, "clone")
		must(t, os.CopyFS(clone, os.DirFS(b.dataDir)))
		must(t, filepath.WalkDir(clone, func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Chmod(path, 0o700)) // an identity must be private
		}))
		b = startPeer(t, b.dataDir, b.withSamePort)

		cfg := newConfig(t, clone)
		node, err := Open(t.Context(), cfg)
		if err == nil {
			node.cleanUpFailedOpen()
			t.Fatal("the clone starts")
		}

		if !errors.Is(err, fault.Refused) || !strings.Contains(err.Error(), b.cfg.Listen+" has the same identity") ||
			!strings.Contains(fault.NextStep(err), "rm -r "+clone) {
			t.Errorf("%v; next: %s", err, fault.NextStep(err))
		}
		b.writeFile("f", testBlocks(3))

		b.stop()
		node, err = Open(t.Context(), cfg)
		must(t, err)
		node.cleanUpFailedOpen()
	})
}
