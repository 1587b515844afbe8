package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/integration/harness"
)

// One peer goes through the values of the setting, under a watch that lasts.
func TestInotifySettingTurnsEventsOnAndOff(t *testing.T) {
	harness.Parallel(t)
	pgrep := harness.NeedProgram(t, "pgrep", "procps")
	c := startResting(t, 2, harness.Options{})
	writer, watcher := c.Peer(1), c.Peer(2)
	harness.Shell(t, watcher.Mount, "mkdir watched other")
	watch := harness.WatchTree(t, watcher.Path("watched"))

	createLink := func(name string) { must(t, os.Symlink("nowhere", writer.Path(name))) } // causes exactly one event
	hasProcess := func() bool {
		return exec.Command(pgrep, "-P", fmt.Sprint(watcher.Daemon()), "dfs-echo").Run() == nil
	}
	setInotify := func(value string) {
		if out, code := watcher.Dfsd("config", "set", "inotify", value); code != 0 {
			t.Fatal(out)
		}
	}

	checkOff := func(name string) {
		watch.Take()
		createLink(name)
		_, err := os.Lstat(watcher.Path(name))
		must(t, err)
		awaitRest(t, c, watcher) // takes far longer than an event
		if events, st := watch.Take(), watcher.Status().Self.Inotify; len(events) > 0 || st != nil || hasProcess() {
			t.Fatalf("while off: events %q, status %+v, a process: %v", events, st, hasProcess())
		}
	}
	checkOff("watched/default")

	setInotify("watched")
	awaitEvents(t, watch, "ATTRIB .")
	if out, _ := watcher.Ctl("status"); !strings.Contains(out, "may have missed changes") || !hasProcess() {
		t.Errorf("after a reload: a process: %v\n%s", hasProcess(), out)
	}

	otherDir, err := os.Open(watcher.Path("other")) // keeps it in the kernel
	must(t, err)
	defer otherDir.Close()
	awaitRest(t, c, watcher)

	before := watcher.InotifyChanges()
	createLink("other/unheard")
	createLink("watched/resting")
	awaitEvents(t, watch, "CREATE resting")
	awaitRest(t, c, watcher)
	if n := watcher.InotifyChanges() - before; n != 1 {
		t.Errorf("%d changes were repeated, but one was watched", n)
	}

	setInotify("off")
	checkOff("watched/again")
}

// A peer without root serves the watchers of its user. With "all" it also serves one that it cannot see.
func TestInotifyWorksWithoutRoot(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "fusermount3", "fuse3")
	harness.NeedProgram(t, "inotifywait", "inotify-tools")
	script, err := filepath.Abs("testdata/inotify-user.sh")
	must(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--mount", "--pid", "--mount-proc", "--kill-child", "bash", script)
	cmd.Dir = installForAllUsers(t)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s\n%s", err, out, harness.Shell(t, cmd.Dir, "tail -n 30 home/*.log"))
	}
}
