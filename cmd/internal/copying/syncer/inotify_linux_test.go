package syncer

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/clock"
	"dfs/net/testenv"
)

// watcherFixture is a watched tree, and its listener.
type watcherFixture struct {
	*treeWatcher
	t        *testing.T
	reported sync.Map
	changed  chan struct{}
}

func (f *watcherFixture) rightsChanged(string) {}

func (f *watcherFixture) pathChanged(path string) {
	f.reported.Store(path, true)
	clock.Wake(f.changed)
}

func newWatcherFixture(t *testing.T) *watcherFixture {
	f := &watcherFixture{t: t, changed: make(chan struct{}, 1)}
	f.treeWatcher = newTreeWatcher(t.TempDir(), func(string) bool { return false }, f)
	f.checkRoot()
	f.reported.Clear()
	return f
}

func (f *watcherFixture) start() {
	var running sync.WaitGroup
	running.Go(func() { f.run(f.t.Context()) })
	f.t.Cleanup(running.Wait)
}

// runAndAwaitPaths runs commands, and waits until some paths are reported.
func (f *watcherFixture) runAndAwaitPaths(lines string, paths ...string) {
	f.t.Helper()
	if out, err := exec.Command("sh", "-ec", `cd "$0"; `+lines, f.root).CombinedOutput(); err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
	for len(paths) > 0 {
		if _, ok := f.reported.Load(paths[0]); ok {
			paths = paths[1:]
			continue
		}
		select {
		case <-f.changed:
		case <-time.After(time.Minute):
			f.t.Fatalf("%s: %s is not reported", lines, paths[0])
		}
	}
}

func TestWatchesFollowTheirDirectories(t *testing.T) {
	f := newWatcherFixture(t)
	f.start()
	f.runAndAwaitPaths("mkdir -p a/in other; mv a b; touch 1", "a", "b", "1")
	f.runAndAwaitPaths("touch b/in/f", "b/in/f")

	if err := unix.Renameat2(0, f.root+"/b", 0, f.root+"/other", unix.RENAME_EXCHANGE); err != nil {
		t.Fatal(err)
	}
	f.runAndAwaitPaths("touch 2", "2")
	f.runAndAwaitPaths("touch other/in/g b/h", "other/in/g", "b/h")

	f.runAndAwaitPaths(`mv "$0" "$0.old"; mkdir -p "$0/new"`, ".")
	f.checkRoot()
	f.runAndAwaitPaths("touch new/f", "new/f")
}

func TestOverflowReportsAndWatchesEverything(t *testing.T) {
	text, _ := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}

	f := newWatcherFixture(t)
	f.runAndAwaitPaths("touch 0 1")
	for i := range limit {
		if err := os.Chmod(f.root+"/"+strconv.Itoa(i%2), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	f.runAndAwaitPaths("mkdir unheard")
	f.start()
	f.runAndAwaitPaths(":", ".")
	f.runAndAwaitPaths("touch unheard/f", "unheard/f")
}

// The test runs itself in a user namespace, which has a limit of its own.
func TestDirectoriesWithoutAWatchArePolled(t *testing.T) {
	const limit = " >/proc/sys/user/max_inotify_watches"
	if ids, _ := os.ReadFile("/proc/self/uid_map"); os.Getenv("DFS_OWN_LIMITS") == "" ||
		!strings.HasSuffix(string(ids), " 1\n") {
		if out, err := exec.Command("unshare", "-Ur", "sh", "-c", "echo 2"+limit).CombinedOutput(); err != nil {
			testenv.Lacks(t, testenv.UserNamespaces, fmt.Errorf("%w: %s", err, out))
		}
		child := exec.Command("unshare", "-Ur", "env", "DFS_OWN_LIMITS=1", os.Args[0], "-test.run=^"+t.Name()+"$")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}

	f := newWatcherFixture(t)
	f.start()
	f.runAndAwaitPaths("echo 2"+limit+"; mkdir -p a/b/c; touch 1", "1")
	f.reported.Clear()
	f.pollUnwatched()
	if !strings.Contains(f.limitNote(), "max_user_watches") {
		t.Errorf("note: %q", f.limitNote())
	}

	f.runAndAwaitPaths("echo 9"+limit, "a/b")
	f.pollUnwatched()
	if f.limitNote() != "" {
		t.Error(f.limitNote())
	}
	f.runAndAwaitPaths("touch a/b/c/f", "a/b/c/f")
}
