package integration

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// writeBackMethods are the ways in which a change of an open file becomes visible. m is the file's mapping.
var writeBackMethods = []struct {
	how   string
	flags int // for opening the file
	write func(f *os.File, m []byte, text string) error
	soon  bool // visible soon, not at once
}{
	{how: "msync", write: func(_ *os.File, m []byte, text string) error {
		copy(m, text)
		return unix.Msync(m, unix.MS_SYNC)
	}},
	{how: "fsync of a map", write: func(f *os.File, m []byte, text string) error {
		copy(m, text)
		return f.Sync()
	}},
	{how: "close of another descriptor", write: func(f *os.File, m []byte, text string) error {
		copy(m, text)
		fd, err := unix.Dup(int(f.Fd()))
		return errors.Join(err, unix.Close(fd))
	}},
	{how: "fsync", write: func(f *os.File, _ []byte, text string) error {
		_, err := f.WriteAt([]byte(text), 0)
		return errors.Join(err, f.Sync())
	}},
	{how: "O_SYNC", flags: unix.O_SYNC, write: writeHead},
	{how: "O_DSYNC", flags: unix.O_DSYNC, write: writeHead},
	{how: "a second of idleness", write: writeHead, soon: true},
}

func writeHead(f *os.File, _ []byte, text string) error {
	_, err := f.WriteAt([]byte(text), 0)
	return err
}

// checkWriteBack changes files that stay open. Another mount must read what was written back, whether it opens the file
// afterwards, has it open or has it mapped.
func checkWriteBack(t *testing.T, c *harness.Cluster) {
	for i, x := range writeBackMethods {
		t.Run(x.how, func(t *testing.T) {
			w, r := c.Peer(1+i%3), c.Peer(1+(i+1)%3)
			name := fmt.Sprint("open-", i)
			if err := os.WriteFile(r.Path(name), []byte(strings.Repeat("old ", 3000)), 0o644); err != nil {
				t.Fatal(err)
			}

			f, m := openAndMap(t, w.Path(name), os.O_RDWR|x.flags)
			g, seen := openAndMap(t, r.Path(name), os.O_RDWR)
			for n := range 10 {
				text := fmt.Sprintf("new, %d ", n)
				read := func() error {
					var anew, kept [7]byte
					h, err := os.Open(r.Path(name))
					if err == nil {
						_, err = h.ReadAt(anew[:], 0)
						h.Close()
					}
					if _, errKept := g.ReadAt(kept[:], 0); err != nil || errKept != nil {
						return errors.Join(err, errKept)
					}
					if got := [3]string{string(anew[:]), string(kept[:]), string(seen[:7])}; got != [3]string{text[:7],
						text[:7], text[:7]} {
						return fmt.Errorf("another mount reads %q, want %q", got, text[:7])
					}
					return nil
				}

				if err := x.write(f, m, text); err != nil {
					t.Fatal(err)
				}
				if !x.soon {
					if err := read(); err != nil {
						t.Error(err)
					}
					continue
				}

				began := time.Now()
				eventually(t, "what was left alone is written back", func() error {
					asked := time.Since(began) // a slow read is no late write
					err := read()
					if err != nil && asked > 5*time.Second {
						t.Fatalf("after %v: %v", asked, err)
					}
					return err
				})
				return
			}
		})
	}
}

// openAndMap opens a file and maps its first page as shared memory until the test ends.
func openAndMap(t *testing.T, path string, flags int) (*os.File, []byte) {
	t.Helper()
	f, err := os.OpenFile(path, flags, 0)
	if err != nil {
		t.Fatal(err)
	}
	m, err := unix.Mmap(int(f.Fd()), 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(unix.Munmap(m), f.Close()); err != nil {
			t.Error(err)
		}
	})
	return f, m
}
