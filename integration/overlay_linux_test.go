package integration

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/fs/coherence"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// overlayScript uses an overlay whose directories are all in $1, with the further options $2. It waits for a line
// between changing the overlay and showing it.
const overlayScript = `cd "$1"
mkdir lower lower/dir lower/emptied upper work merged
for f in kept changed moved removed dir/inner emptied/old; do echo $f > lower/$f; done
overlay() { mount -t overlay overlay -o "lowerdir=$PWD/lower,upperdir=$PWD/upper,workdir=$PWD/work$1" merged; }
show() { (cd merged && grep -r . | LC_ALL=C sort | xargs); }
overlay "$2"
echo more >> merged/changed
mv merged/moved merged/dir/arrived
rm merged/removed
rm -r merged/emptied
mkdir merged/emptied
echo new > merged/emptied/new
show
read line
show
umount merged
overlay "$2"
show
umount merged
`

const overlayListing = "changed:changed changed:more dir/arrived:moved dir/inner:dir/inner emptied/new:new kept:kept\n"

// useOverlay runs overlayScript in dir, in a mount namespace that the daemons do not see. It calls whileMounted while
// the overlay is mounted.
func useOverlay(t *testing.T, dir string, rootless bool, whileMounted func()) {
	t.Helper()
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	args := []string{"--mount", "sh", "-ec", overlayScript, "sh", dir, ""}
	if rootless {
		args = []string{"--map-root-user", "--mount", "sh", "-ec", overlayScript, "sh", dir, ",userxattr"}
	}

	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewReader(stdout)
	first, err := lines.ReadString('\n')
	if err == nil {
		whileMounted()
	}
	io.WriteString(stdin, "\n")
	rest, _ := io.ReadAll(lines)
	if err := cmd.Wait(); err != nil || first+string(rest) != strings.Repeat(overlayListing, 3) {
		t.Fatalf("%v: %s\nthe overlay shows:\n%s%s", err, &stderr, first, rest)
	}
}

func needOverlay(t *testing.T) {
	testenv.Need(t, testenv.Mounts, testenv.UserNamespaces)
	const probeScript = `mount -t tmpfs tmpfs "$0"; cd "$0"; mkdir a b c; mount -t overlay overlay -o lowerdir=a:b c`
	err := exec.Command("unshare", "--map-root-user", "--mount", "sh", "-ec", probeScript, t.TempDir()).Run()
	if err != nil {
		t.Skip("needs the overlay file system in user namespaces")
	}
}

// The drive can have all directories of an overlay, also of one in a user namespace. Other mounts see the whiteouts.
func TestOverlayfsWorksOnDrive(t *testing.T) {
	harness.Parallel(t)
	needOverlay(t)
	// On newer kernels a late lease breaks an overlay in its first seconds (fs/mount/DESIGN.md).
	c := harness.Start(t, 2, harness.Options{Env: oldKernelEnv})
	for name, rootless := range map[string]bool{"root": false, "rootless": true} {
		useOverlay(t, c.Peer(1).Path(name), rootless, func() {})

		for _, hidden := range []string{"moved", "removed"} {
			var st syscall.Stat_t
			err := syscall.Lstat(c.Peer(2).Path(name, "upper", hidden), &st)
			if err != nil || st.Mode != syscall.S_IFCHR || st.Rdev != 0 {
				t.Errorf("%s: %s is no whiteout on the other mount: mode %o, %v", name, hidden, st.Mode, err)
			}
		}
	}

	// The drive takes neither of the kernel's two levels of stacked file systems.
	harness.Shell(t, t.TempDir(), `mkdir empty first second; unshare --mount sh -ec '
		mount -t overlay overlay -o "lowerdir=$0:empty" first
		mount -t overlay overlay -o lowerdir=first:empty second
		cat second/kept' "$0"`, c.Peer(1).Path("root", "lower"))
}

// An expiry of all names would break an overlay. So not even a lost lease causes one.
func TestOverlayfsSurvivesConflictsAndLostLeases(t *testing.T) {
	harness.Parallel(t)
	needOverlay(t)
	c := harness.Start(t, 3, harness.Options{})
	useOverlay(t, c.Peer(1).Path("overlay"), true, func() {
		sleep(coherence.GuardedValidity + 5*time.Second)
		var wg sync.WaitGroup
		wg.Go(func() { churnNames(t, c.Peer(1), c.Peer(2), "one", 20) })
		wg.Go(func() { churnNames(t, c.Peer(2), c.Peer(1), "two", 20) })
		wg.Wait()

		c.Peer(1).FreezeDaemon()
		if err := writeFile(c.Peer(2).Path("after the lease"), nil); err != nil {
			t.Error(err)
		}
		c.Peer(1).Thaw()
		c.Peer(1).WaitReady()
	})
}
