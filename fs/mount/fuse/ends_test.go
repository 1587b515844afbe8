//go:build linux

package fuse

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/fs/coherence"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/vfs"
)

// A program reads beyond the new end of a file that another mount has shortened. The kernel still has the old size, and
// gets a notify about another change while the empty reply is in flight. It must not fill the page with zeros.
func TestReadBeyondRemoteTruncationReturnsNoZeros(t *testing.T) {
	for name, off := range map[string]int64{"bytes": 0, "attributes": -1} {
		t.Run(name, func(t *testing.T) {
			st := &stallingCoherence{
				obj:  make(chan coherence.CachedObject, 1),
				read: make(chan struct{}),
				pass: make(chan struct{}),
			}
			s, d := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
				st.cachingCoherence = cachingCoherence{coherencetest.SingleMount{Store: d.Meta}}
				d.FS = d.BareOn(d.Meta, d.Blocks, st, vfs.Options{})
			})

			other := d.Bare(vfs.Options{})
			ino := writeFile(t, other, "f", strings.Repeat("old", 1000))
			f, err := os.Open(filepath.Join(s.Point(), "f"))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()

			if err := s.InvalInode(ino, 0, 0); err != nil {
				t.Fatal(err)
			}
			s.raw.refs.markSizeSettled(ino) // the kernel may cache the size
			if fi, err := f.Stat(); err != nil || fi.Size() != 3000 {
				t.Fatal(fi, err)
			}

			if err := fstest.Paths(other).Truncate("f", 0); err != nil {
				t.Fatal(err)
			}
			other.FlushAll(context.Background())

			st.obj <- coherence.Bytes(ino)
			got, notified := make(chan string, 1), make(chan error, 1)
			go func() {
				p := make([]byte, 5000)
				n, err := f.ReadAt(p, 0)
				got <- fmt.Sprintf("%q, %v", p[:n], err)
			}()
			select {
			case <-st.read:
			case got := <-got:
				t.Fatalf("read %s without a request", got)
			}

			go func() { notified <- s.InvalInode(ino, off, 0) }()
			for len(notified) == 0 && countBlockedThreads() < 2 { // the read, and the notify that waits for its page
			}
			close(st.pass)
			if got := <-got; got != `"", EOF` {
				t.Errorf("read %s", got)
			}
			if err := <-notified; err != nil {
				t.Error(err)
			}
		})
	}
}

// countBlockedThreads returns the number of threads of this process that wait in the kernel for an event.
func countBlockedThreads() (n int) {
	all, _ := filepath.Glob("/proc/self/task/*/status")
	for _, path := range all {
		if text, err := os.ReadFile(path); err == nil && strings.Contains(string(text), "State:\tD") {
			n++
		}
	}
	return n
}
