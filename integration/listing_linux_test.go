package integration

import (
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"dfs/integration/harness"
)

// The kernels cache listings and links. After each kind of change, both mounts show the new state, also through a
// directory that stays open. The directory's mtime is always set back, so that the kernels cannot notice by themselves.
func TestCachedListingsAreFresh(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{}), t}
	p, q := fx.Peer(1), fx.Peer(2)
	old := time.Unix(1e9, 0)
	link := func(m *harness.Peer, name, to string) error { return os.Symlink(to, m.Path("d", name)) }
	remove := func(m *harness.Peer, name string) error { return os.Remove(m.Path("d", name)) }

	// step makes a change while the watcher has cached the listing. Each link must point to its name and the suffix.
	step := func(watcher *harness.Peer, change func(), suffix string, want ...string) {
		t.Helper()
		list := func(f *os.File) []string {
			_, err := f.Seek(0, io.SeekStart)
			names, err2 := f.Readdirnames(0)
			fx.must(err, err2)
			return slices.Sorted(slices.Values(names))
		}

		fx.must(os.Chtimes(watcher.Path("d"), time.Now().Add(time.Minute), old)) // no listing changes this atime
		held, err := os.Open(watcher.Path("d"))
		fx.must(err)
		defer held.Close()
		list(held)

		change()
		fx.must(os.Chtimes(p.Path("d"), time.Time{}, old))
		if got := list(held); !slices.Equal(got, want) {
			t.Fatalf("the open directory of %s has %q, want %q", watcher.Name(), got, want)
		}

		for _, m := range []*harness.Peer{p, q, p, q} {
			f, err := os.Open(m.Path("d"))
			fx.must(err)
			got := list(f)
			f.Close()
			if !slices.Equal(got, want) {
				t.Fatalf("%s lists %q, want %q", m.Name(), got, want)
			}
			for _, name := range want {
				if to, err := os.Readlink(m.Path("d", name)); to != name+suffix {
					t.Fatalf("on %s, %s points to %q: %v", m.Name(), name, to, err)
				}
			}
		}
	}

	fx.must(os.Mkdir(p.Path("d"), 0o755), link(p, "a", "a")) // delegated to p, until q looks
	step(p, func() { fx.must(remove(p, "a"), link(p, "b", "b")) }, "", "b")
	step(q, func() { fx.must(remove(p, "b"), link(p, "b", "b2")) }, "2", "b")
	step(q, func() { fx.must(remove(p, "b"), link(p, "c", "c")) }, "", "c")
	step(p, func() { fx.must(remove(q, "c"), link(q, "e", "e")) }, "", "e")
	step(p, func() { fx.ctl(1, 0, "", "trash", "restore", p.Path("d", "c")) }, "", "c", "e")
	step(q, func() { // q loses its lease, and gets no notify
		q.FreezeDaemon()
		defer q.Thaw()
		fx.must(remove(p, "c"), link(p, "f", "f"), os.Chtimes(p.Path("d"), time.Time{}, old))
	}, "", "e", "f")

	for _, want := range [][]string{{"one"}, {"one", "two"}} {
		fx.ctl(1, 0, "", "snapshot", "create", p.Path("d"), want[len(want)-1])
		f, err := os.Open(q.Path("d", ".snapshots"))
		fx.must(err)
		got, err := f.Readdirnames(0)
		f.Close()
		if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			t.Fatalf("the snapshots are %q, want %q: %v", got, want, err)
		}
	}
}

// A directory is open, and the kernel has cached its listing. No new listing shows the old names while the daemon is
// frozen, or after it was killed.
func TestOpenDirectoryOfFailedDaemonIsNotStale(t *testing.T) {
	fx := clusterFixture{harness.Start(t, 2, harness.Options{}), t}
	p, q := fx.Peer(1), fx.Peer(2)
	for _, how := range []string{"frozen", "killed"} {
		fx.must(os.MkdirAll(p.Path(how, "old"), 0o755))
		_, err := os.ReadDir(q.Path(how)) // ends the delegation
		fx.must(err, os.Chtimes(p.Path(how), time.Now().Add(time.Minute), time.Time{}))
		held, err := os.Open(q.Path(how))
		fx.must(err)
		defer held.Close()

		list := func() []string {
			_, _ = held.Seek(0, io.SeekStart)
			names, _ := held.Readdirnames(0)
			return names
		}
		list()
		list()
		before, err := held.Stat()
		fx.must(err)

		want := []string{"new"}
		if how == "frozen" {
			q.FreezeDaemon()
		} else {
			q.Kill()
			want = nil
		}
		fx.must(os.Rename(p.Path(how, "old"), p.Path(how, "new")))

		got := make(chan []string)
		go func() { got <- list() }()
		// New kernels drop a listing when the names expire. Older ones wait only because they need the attributes.
		stale := make(chan bool)
		go func() {
			now, err := held.Stat()
			stale <- err == nil && now.ModTime().Equal(before.ModTime())
		}()
		if how == "frozen" {
			sleep(time.Second) // the listing waits meanwhile
			q.Thaw()
		}

		if names := <-got; !slices.Equal(names, want) {
			t.Errorf("%s: the listing is %q, want %q", how, names, want)
		}
		if <-stale {
			t.Errorf("%s: the directory has its old attributes", how)
		}
	}
}
