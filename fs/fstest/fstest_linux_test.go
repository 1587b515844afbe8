package fstest

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/vfs"
	"dfs/net/testenv"
)

func TestMain(m *testing.M) {
	RunIfChild()
	IsolateMounts()
	if point := os.Getenv(probeVar); point != "" {
		printMountVisibility(point)
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// TestConformanceCasesPassOnTheCore runs the conformance cases on the core.
func TestConformanceCasesPassOnTheCore(t *testing.T) { RunCore(t, NewDrive(t, vfs.Options{}).FS) }

// TestConformanceCasesPassOnExt4 checks the conformance cases themselves.
func TestConformanceCasesPassOnExt4(t *testing.T) { RunDir(t, "ext4", requireExt4Dir(t)) }

// TestRandomOperationsMatchModelOnExt4 checks the random operations themselves.
func TestRandomOperationsMatchModelOnExt4(t *testing.T) {
	root := requireExt4Dir(t)
	RunRandom(t, testenv.ByTier(1000, 5000, 5000), root, root)
}

// requireExt4Dir returns a directory on ext4.
func requireExt4Dir(t *testing.T) string {
	root := t.TempDir()
	var st unix.Statfs_t
	if err := unix.Statfs(root, &st); err != nil || st.Type != unix.EXT4_SUPER_MAGIC {
		t.Skipf("needs TMPDIR on ext4; %s is of type %#x", root, st.Type)
	}
	return root
}
