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
	oldTime := time.Unix(1e9, 0)
	createLink := func(peer *harness.Peer, name, target string) error {
		return os.Symlink(target, peer.Path("d", name))
	}
	removeLink := func(peer *harness.Peer, name string) error { return os.Remove(peer.Path("d", name)) }

	// checkChange makes a change while the watcher has cached the listing. Each link must point to its name and the
	// suffix.
	checkChange := func(watcher *harness.Peer, change func(), suffix string, want ...string) {
		t.Helper()
		listNames := func(f *os.File) []string {
			_, err := f.Seek(0, io.SeekStart)
			names, listErr := f.Readdirnames(0)
			fx.must(err, listErr)
			return slices.Sorted(slices.Values(names))
		}

		fx.must(os.Chtimes(watcher.Path("d"), time.Now().Add(time.Minute), oldTime)) // no listing changes this atime
		openDir, err := os.Open(watcher.Path("d"))
		fx.must(err)
		defer openDir.Close()
		listNames(openDir)

		change()
		fx.must(os.Chtimes(p.Path("d"), time.Time{}, oldTime))
		if got := listNames(openDir); !slices.Equal(got, want) {
			t.Fatalf("the open directory of %s has %q, want %q", watcher.Name(), got, want)
		}

		for _, peer := range []*harness.Peer{p, q, p, q} {
			f, err := os.Open(peer.Path("d"))
			fx.must(err)
			got := listNames(f)
			f.Close()
			if !slices.Equal(got, want) {
				t.Fatalf("%s lists %q, want %q", peer.Name(), got, want)
			}
			for _, name := range want {
				if target, err := os.Readlink(peer.Path("d", name)); target != name+suffix {
					t.Fatalf("on %s, %s points to %q: %v", peer.Name(), name, target, err)
				}
			}
		}
	}

	fx.must(os.Mkdir(p.Path("d"), 0o755), createLink(p, "a", "a")) // delegated to p, until q looks
	checkChange(p, func() { fx.must(removeLink(p, "a"), createLink(p, "b", "b")) }, "", "b")
	checkChange(q, func() { fx.must(removeLink(p, "b"), createLink(p, "b", "b2")) }, "2", "b")
	checkChange(q, func() { fx.must(removeLink(p, "b"), createLink(p, "c", "c")) }, "", "c")
	checkChange(p, func() { fx.must(removeLink(q, "c"), createLink(q, "e", "e")) }, "", "e")
	checkChange(p, func() { fx.ctl(1, 0, "", "trash", "restore", p.Path("d", "c")) }, "", "c", "e")
	checkChange(q, func() { // q loses its lease, and gets no notify
		q.FreezeDaemon()
		defer q.Thaw()
		fx.must(removeLink(p, "c"), createLink(p, "f", "f"), os.Chtimes(p.Path("d"), time.Time{}, oldTime))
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
	for _, failure := range []string{"frozen", "killed"} {
		fx.must(os.MkdirAll(p.Path(failure, "old"), 0o755))
		_, err := os.ReadDir(q.Path(failure)) // ends the delegation
		fx.must(err, os.Chtimes(p.Path(failure), time.Now().Add(time.Minute), time.Time{}))
		openDir, err := os.Open(q.Path(failure))
		fx.must(err)
		defer openDir.Close()

		listNames := func() []string {
			_, _ = openDir.Seek(0, io.SeekStart)
			names, _ := openDir.Readdirnames(0)
			return names
		}
		listNames()
		listNames()
		before, err := openDir.Stat()
		fx.must(err)

		want := []string{"new"}
		if failure == "frozen" {
			q.FreezeDaemon()
		} else {
			q.Kill()
			want = nil
		}
		fx.must(os.Rename(p.Path(failure, "old"), p.Path(failure, "new")))

		got := make(chan []string)
		go func() { got <- listNames() }()
		// New kernels drop a listing when the names expire. Older ones wait only because they need the attributes.
		stale := make(chan bool)
		go func() {
			info, err := openDir.Stat()
			stale <- err == nil && info.ModTime().Equal(before.ModTime())
		}()
		if failure == "frozen" {
			sleep(time.Second) // the listing waits meanwhile
			q.Thaw()
		}

		if names := <-got; !slices.Equal(names, want) {
			t.Errorf("%s: the listing is %q, want %q", failure, names, want)
		}
		if <-stale {
			t.Errorf("%s: the directory has its old attributes", failure)
		}
	}
}
