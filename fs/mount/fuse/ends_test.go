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
			staller := &stallingCoherence{
				target:    make(chan coherence.CachedObject, 1),
				stateRead: make(chan struct{}),
				release:   make(chan struct{}),
			}
			s, d := mountDriveWith(t, Options{}, func(d *fstest.Drive) {
				staller.cachingCoherence = cachingCoherence{coherencetest.SingleMount{Store: d.Meta}}
				d.FS = d.NewPlainFSOn(d.Meta, d.Blocks, staller, vfs.Options{})
			})

			remoteFS := d.NewPlainFS(vfs.Options{})
			ino := writeFile(t, remoteFS, "f", strings.Repeat("old", 1000))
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

			if err := fstest.Paths(remoteFS).Truncate("f", 0); err != nil {
				t.Fatal(err)
			}
			remoteFS.FlushAll(context.Background())

			staller.target <- coherence.Bytes(ino)
			got, notifyResult := make(chan string, 1), make(chan error, 1)
			go func() {
				p := make([]byte, 5000)
				n, err := f.ReadAt(p, 0)
				got <- fmt.Sprintf("%q, %v", p[:n], err)
			}()
			select {
			case <-staller.stateRead:
			case got := <-got:
				t.Fatalf("read %s without a request", got)
			}

			go func() { notifyResult <- s.InvalInode(ino, off, 0) }()
			// the read, and the notify that waits for its page
			for len(notifyResult) == 0 && countBlockedThreads() < 2 {
			}
			close(staller.release)
			if got := <-got; got != `"", EOF` {
				t.Errorf("read %s", got)
			}
			if err := <-notifyResult; err != nil {
				t.Error(err)
			}
		})
	}
}

// countBlockedThreads returns the number of threads of this process that wait in the kernel for an event.
func countBlockedThreads() (n int) {
	statusFiles, _ := filepath.Glob("/proc/self/task/*/status")
	for _, path := range statusFiles {
		if text, err := os.ReadFile(path); err == nil && strings.Contains(string(text), "State:\tD") {
			n++
		}
	}
	return n
}
