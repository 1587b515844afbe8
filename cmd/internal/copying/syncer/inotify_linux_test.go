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

// rig is a watched tree, and its listener.
type rig struct {
	*treeWatcher
	t     *testing.T
	heard sync.Map
	news  chan struct{}
}

func (r *rig) rightsChanged(string) {}

func (r *rig) pathChanged(path string) {
	r.heard.Store(path, true)
	clock.Wake(r.news)
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, news: make(chan struct{}, 1)}
	r.treeWatcher = newTreeWatcher(t.TempDir(), func(string) bool { return false }, r)
	r.checkRoot()
	r.heard.Clear()
	return r
}

func (r *rig) start() {
	var running sync.WaitGroup
	running.Go(func() { r.run(r.t.Context()) })
	r.t.Cleanup(running.Wait)
}

// after runs commands, and waits until some paths are reported.
func (r *rig) after(lines string, paths ...string) {
	r.t.Helper()
	if out, err := exec.Command("sh", "-ec", `cd "$0"; `+lines, r.root).CombinedOutput(); err != nil {
		r.t.Fatalf("%v: %s", err, out)
	}
	for len(paths) > 0 {
		if _, is := r.heard.Load(paths[0]); is {
			paths = paths[1:]
			continue
		}
		select {
		case <-r.news:
		case <-time.After(time.Minute):
			r.t.Fatalf("%s: %s is not reported", lines, paths[0])
		}
	}
}

func TestWatchesFollowTheirDirectories(t *testing.T) {
	r := newRig(t)
	r.start()
	r.after("mkdir -p a/in other; mv a b; touch 1", "a", "b", "1")
	r.after("touch b/in/f", "b/in/f")

	if err := unix.Renameat2(0, r.root+"/b", 0, r.root+"/other", unix.RENAME_EXCHANGE); err != nil {
		t.Fatal(err)
	}
	r.after("touch 2", "2")
	r.after("touch other/in/g b/h", "other/in/g", "b/h")

	r.after(`mv "$0" "$0.old"; mkdir -p "$0/new"`, ".")
	r.checkRoot()
	r.after("touch new/f", "new/f")
}

func TestOverflowReportsAndWatchesEverything(t *testing.T) {
	text, _ := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	limit, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}

	r := newRig(t)
	r.after("touch 0 1")
	for i := range limit {
		if err := os.Chmod(r.root+"/"+strconv.Itoa(i%2), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	r.after("mkdir unheard")
	r.start()
	r.after(":", ".")
	r.after("touch unheard/f", "unheard/f")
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

	r := newRig(t)
	r.start()
	r.after("echo 2"+limit+"; mkdir -p a/b/c; touch 1", "1")
	r.heard.Clear()
	r.pollUnwatched()
	if !strings.Contains(r.limitNote(), "max_user_watches") {
		t.Errorf("note: %q", r.limitNote())
	}

	r.after("echo 9"+limit, "a/b")
	r.pollUnwatched()
	if r.limitNote() != "" {
		t.Error(r.limitNote())
	}
	r.after("touch a/b/c/f", "a/b/c/f")
}
