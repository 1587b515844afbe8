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
	there, here := c.Peer(1), c.Peer(2)
	w := harness.WatchTree(t, here.Mount)
	harness.Shell(t, there.Mount, "mkdir busy; cp /bin/pwd busy")

	var complaints bytes.Buffer
	loop := exec.CommandContext(t.Context(), "sh", "-ec",
		`until [ -e done ]; do [ "$(./pwd -P)" = "$0" ]; [ "$(readlink /proc/$$/cwd)" = "$0" ]; done`,
		here.Path("busy"))
	loop.Dir = here.Path("busy")
	loop.Stderr = &complaints
	must(t, loop.Start())
	inside := harness.WatchTree(t, here.Path("busy"))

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
		harness.Shell(t, there.Mount, "touch busy busy/pwd; "+step[0])
		awaitEvents(t, w, step[1:]...)
	}

	awaitEvents(t, inside, "ATTRIB pwd")
	must(t, os.WriteFile(there.Path("busy", "done"), nil, 0o644))
	if err := loop.Wait(); err != nil {
		t.Errorf("the shell: %v: %s", err, &complaints)
	}
	mustRead(t, here.Path("hard"), []byte("a\nb\n"))
	harness.WantSameTree(t, "the watched mount", harness.ReadTree(t, here.Mount), harness.ReadTree(t, there.Mount))
}

// Both peers create, rename and remove the same few names. On each, a listing that is kept from events ends right.
func TestInotifyEventsAddUpToListing(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, withInotify(harness.Options{}))
	random := testenv.Rand(t)
	watches := []*harness.TreeWatch{harness.WatchTree(t, c.Peer(1).Mount), harness.WatchTree(t, c.Peer(2).Mount)}
	listings := []map[string]bool{{}, {}}

	for range harness.SizeByTier(5, 100) {
		var both sync.WaitGroup
		for _, p := range c.Peers() {
			own := rand.New(rand.NewPCG(random.Uint64(), 0))
			both.Go(func() { shuffleNames(t, p, own) })
		}
		both.Wait()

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
	name := func() string { return p.Path(fmt.Sprint(random.IntN(16))) }
	changes := []func() error{
		func() error { return os.WriteFile(name(), []byte("text"), 0o644) },
		func() error { return os.Rename(name(), name()) },
		func() error { return os.Remove(name()) },
	}
	for range 40 {
		if err := changes[random.IntN(len(changes))](); err != nil && !os.IsNotExist(err) {
			t.Error(err)
		}
	}
}
