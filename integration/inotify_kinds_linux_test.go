package integration

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// withInotify turns the setting on for all peers.
func withInotify(opts harness.Options) harness.Options {
	opts.Args = slices.Concat(opts.Args, []string{"--inotify", "watched"})
	return opts
}

// startPartlyWatched starts three peers. The first has the shipped settings, and the other mounts are under a
// recursive watch. The test fails if no change was repeated.
func startPartlyWatched(t *testing.T, opts harness.Options) *harness.Cluster {
	c := harness.Start(t, 1, opts)
	for range 2 {
		harness.WatchTree(t, c.AddWithFlags("--inotify", "watched").Mount)
	}
	c.WaitHealthy()
	t.Cleanup(func() {
		n := c.Peer(2).InotifyChanges() + c.Peer(3).InotifyChanges()
		t.Logf("%d changes were repeated for inotify", n)
		if n == 0 {
			t.Fail()
		}
	})
	return c
}

// awaitEvents waits for events in this order, and returns them with all others that came.
func awaitEvents(t *testing.T, w *harness.TreeWatch, want ...string) (got []string) {
	t.Helper()
	defer func() {
		if len(want) > 0 {
			t.Logf("the events were %q", got)
		}
	}()
	waitUntil(t, fmt.Sprintf("inotify reports %q", want), func() bool {
		for _, e := range w.Take() {
			got = append(got, e)
			if len(want) > 0 && e == want[0] {
				want = want[1:]
			}
		}
		return len(want) == 0
	})
	return got
}

// Each kind of event arrives. Meanwhile a shell keeps asking for its directory and starting a program, which both get
// events too. The emulated machines run this test, so it needs no further package.
func TestInotifyReportsEveryKindOfRemoteChange(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, withInotify(harness.Options{}))
	writer, watcher := c.Peer(1), c.Peer(2)
	watch := harness.WatchTree(t, watcher.Mount)
	harness.Shell(t, writer.Mount, "mkdir busy; cp /bin/pwd busy")

	var stderr bytes.Buffer
	loop := exec.CommandContext(t.Context(), "sh", "-ec",
		`until [ -e done ]; do [ "$(./pwd -P)" = "$0" ]; [ "$(readlink /proc/$$/cwd)" = "$0" ]; done`,
		watcher.Path("busy"))
	loop.Dir = watcher.Path("busy")
	loop.Stderr = &stderr
	must(t, loop.Start())
	innerWatch := harness.WatchTree(t, watcher.Path("busy"))

	for _, step := range [][]string{
		{"echo a >file", "CREATE file", "MODIFY file", "CLOSE_WRITE file"},
		{"echo b >>file", "MODIFY file", "CLOSE_WRITE file"},
		{"chmod 600 file", "ATTRIB file"},
		{"mkdir dir; echo c >dir/new", "CREATE dir"},
		{"mv file dir/moved", "MOVED_FROM file", "MOVED_TO dir/moved"},
		{"mv dir folder", "MOVED_FROM dir", "MOVED_TO folder"},
		{"mv folder/moved folder/new", "MOVED_FROM folder/moved", "MOVED_TO folder/new"},
		{"ln folder/new hard; ln -s hard soft", "CREATE hard", "CREATE soft"},
		{"rm soft folder/new", "DELETE soft", "DELETE folder/new"},
		{"rmdir folder", "DELETE folder"},
	} {
		harness.Shell(t, writer.Mount, "touch busy busy/pwd; "+step[0])
		awaitEvents(t, watch, step[1:]...)
	}

	awaitEvents(t, innerWatch, "ATTRIB pwd")
	must(t, os.WriteFile(writer.Path("busy", "done"), nil, 0o644))
	if err := loop.Wait(); err != nil {
		t.Errorf("the shell: %v: %s", err, &stderr)
	}
	mustRead(t, watcher.Path("hard"), []byte("a\nb\n"))
	harness.WantSameTree(t, "the watched mount", harness.ReadTree(t, watcher.Mount), harness.ReadTree(t, writer.Mount))
}

// Both peers create, rename and remove the same few names. On each, a listing that is kept from events ends right.
func TestInotifyEventsAddUpToListing(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, withInotify(harness.Options{}))
	random := testenv.Rand(t)
	watches := []*harness.TreeWatch{harness.WatchTree(t, c.Peer(1).Mount), harness.WatchTree(t, c.Peer(2).Mount)}
	listings := []map[string]bool{{}, {}}

	for range harness.SizeByTier(5, 100) {
		var wg sync.WaitGroup
		for _, p := range c.Peers() {
			rng := rand.New(rand.NewPCG(random.Uint64(), 0))
			wg.Go(func() { shuffleNames(t, p, rng) })
		}
		wg.Wait()

		want := slices.Sorted(strings.FieldsSeq(harness.Shell(t, c.Peer(1).Mount, "ls")))
		for i, listing := range listings {
			waitUntil(t, fmt.Sprintf("the events of peer %d add up to %q", i+1, want), func() bool {
				for _, e := range watches[i].Take() {
					switch kind, name, _ := strings.Cut(e, " "); kind {
					case "CREATE", "MOVED_TO":
						listing[name] = true
					case "DELETE", "MOVED_FROM":
						delete(listing, name)
					}
				}
				return slices.Equal(slices.Sorted(maps.Keys(listing)), want)
			})
		}
	}
}

func shuffleNames(t *testing.T, p *harness.Peer, random *rand.Rand) {
	randomPath := func() string { return p.Path(fmt.Sprint(random.IntN(16))) }
	changes := []func() error{
		func() error { return os.WriteFile(randomPath(), []byte("text"), 0o644) },
		func() error { return os.Rename(randomPath(), randomPath()) },
		func() error { return os.Remove(randomPath()) },
	}
	for range 40 {
		if err := changes[random.IntN(len(changes))](); err != nil && !os.IsNotExist(err) {
			t.Error(err)
		}
	}
}
