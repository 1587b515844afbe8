package integration

import (
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"dfs/fs/fstest"
	"dfs/integration/harness"
	"dfs/integration/linear"
)

func TestMain(m *testing.M) {
	fstest.RunIfChild()
	linear.RunIfChild()
	fstest.IsolateMounts()
	harness.ShortTier(
		TestTreeIsTheSameOnEveryMount,
		TestCopyContinuesWhenAnotherPeerDies,
		TestJoiningRaisesCopies,
		TestCopiesReachEveryZone,
		TestCrashedDaemonComesBack,
		TestFlippedBlocksAreRepaired,
		TestTrashRestoresRemovedAndReplacedFiles,
		TestCachedListingsAreFresh,
		TestDelegatedChangesAreSeenByOtherMounts,
		TestMountPointIsCreated,
	)
	harness.Main(m)
}

// goSources returns the source tree of the Go distribution. A program built with -trimpath does not know where it is.
var goSources = sync.OnceValue(func() string {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		panic(err)
	}
	return filepath.Join(strings.TrimSpace(string(root)), "src")
})

// sourceDirs returns directories of the Go distribution with about a thousand files. Long runs use the whole source
// tree.
func sourceDirs() []string {
	root := goSources()
	if harness.Soak() {
		return []string{root}
	}
	var dirs []string
	for _, d := range []string{"net", "os", "go"} {
		dirs = append(dirs, filepath.Join(root, d))
	}
	return dirs
}

// oldKernelEnv makes daemons behave as on kernels before 6.16.
var oldKernelEnv = []string{"DFS_FORCE_OLD_KERNEL=1"}
