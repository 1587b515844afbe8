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
	name    string
	flags   int // for opening the file
	write   func(f *os.File, m []byte, text string) error
	delayed bool // visible soon, not at once
}{
	{name: "msync", write: func(_ *os.File, m []byte, text string) error {
		copy(m, text)
		return unix.Msync(m, unix.MS_SYNC)
	}},
	{name: "fsync of a map", write: func(f *os.File, m []byte, text string) error {
		copy(m, text)
		return f.Sync()
	}},
	{name: "close of another descriptor", write: func(f *os.File, m []byte, text string) error {
		copy(m, text)
		fd, err := unix.Dup(int(f.Fd()))
		return errors.Join(err, unix.Close(fd))
	}},
	{name: "fsync", write: func(f *os.File, _ []byte, text string) error {
		_, err := f.WriteAt([]byte(text), 0)
		return errors.Join(err, f.Sync())
	}},
	{name: "O_SYNC", flags: unix.O_SYNC, write: writeHead},
	{name: "O_DSYNC", flags: unix.O_DSYNC, write: writeHead},
	{name: "a second of idleness", write: writeHead, delayed: true},
}

func writeHead(f *os.File, _ []byte, text string) error {
	_, err := f.WriteAt([]byte(text), 0)
	return err
}

// checkWriteBack changes files that stay open. Another mount must read what was written back, whether it opens the file
// afterwards, has it open or has it mapped.
func checkWriteBack(t *testing.T, c *harness.Cluster) {
	for i, method := range writeBackMethods {
		t.Run(method.name, func(t *testing.T) {
			writer, reader := c.Peer(1+i%3), c.Peer(1+(i+1)%3)
			name := fmt.Sprint("open-", i)
			if err := os.WriteFile(reader.Path(name), []byte(strings.Repeat("old ", 3000)), 0o644); err != nil {
				t.Fatal(err)
			}

			writerFile, writerMapping := openAndMap(t, writer.Path(name), os.O_RDWR|method.flags)
			readerFile, readerMapping := openAndMap(t, reader.Path(name), os.O_RDWR)
			for n := range 10 {
				text := fmt.Sprintf("new, %d ", n)
				checkReader := func() error {
					var fromReopened, fromOpenFile [7]byte
					reopened, err := os.Open(reader.Path(name))
					if err == nil {
						_, err = reopened.ReadAt(fromReopened[:], 0)
						reopened.Close()
					}
					if _, openFileErr := readerFile.ReadAt(fromOpenFile[:], 0); err != nil || openFileErr != nil {
						return errors.Join(err, openFileErr)
					}
					if got := [3]string{string(fromReopened[:]), string(fromOpenFile[:]),
						string(readerMapping[:7])}; got != [3]string{text[:7], text[:7], text[:7]} {
						return fmt.Errorf("another mount reads %q, want %q", got, text[:7])
					}
					return nil
				}

				if err := method.write(writerFile, writerMapping, text); err != nil {
					t.Fatal(err)
				}
				if !method.delayed {
					if err := checkReader(); err != nil {
						t.Error(err)
					}
					continue
				}

				start := time.Now()
				eventually(t, "what was left alone is written back", func() error {
					elapsed := time.Since(start) // a slow read is no late write
					err := checkReader()
					if err != nil && elapsed > 5*time.Second {
						t.Fatalf("after %v: %v", elapsed, err)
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
