package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

func TestFilesWithoutANameCountForTheirQuota(t *testing.T) {
	harness.Together(t)
	b := bin{harness.Start(t, 2, harness.Options{}), t}
	p, other := b.Peer(2), b.Peer(1)

	dir, name := p.Path("q"), p.Path("q", "f")
	b.must(os.Mkdir(dir, 0o755))
	b.ctl(2, 0, "", "quota", "set", dir, "bytes=10M")
	open := func(path string, flag int) *os.File {
		f, err := os.OpenFile(path, os.O_WRONLY|flag, 0o600)
		b.must(err)
		t.Cleanup(func() { f.Close() })
		return f
	}

	takes := func(f *os.File, offered, want int) {
		t.Helper()
		n, err := f.Write(make([]byte, offered*mib))
		if n > want*mib || n <= (want-1)*mib || errors.Is(err, unix.EDQUOT) != (want < offered) {
			t.Fatalf("%d bytes were written, want %d MiB: %v", n, want, err)
		}
	}
	uses := func(mibs int64) {
		t.Helper()
		until(t, "the other mount shows the usage", func() bool {
			used, _ := df(t, other.Path("q"))
			return (used+mib-1)/mib == mibs
		})
	}

	first, second := open(dir, unix.O_TMPFILE), open(dir, unix.O_TMPFILE)
	takes(first, 6, 6)
	takes(second, 30, 4)
	uses(10)
	b.must(second.Close(), unix.Linkat(unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", first.Fd()), unix.AT_FDCWD, name,
		unix.AT_SYMLINK_FOLLOW), first.Close())
	uses(6)

	removed := open(name, os.O_APPEND)
	takes(removed, 1, 1) // these bytes are flushed after the removal
	b.must(os.Remove(name))
	takes(removed, 30, 10)
	b.must(removed.Close())
	uses(0) // although it is in the trash

	s := startWebDAV(t, dir, t.TempDir())
	upload := func(body io.Reader, most uint64) {
		t.Helper()
		before := p.Status().Self.WrittenBytes
		status, _, _ := s.send("PUT", "large", body) // the connection may end before the answer is read
		if wrote := p.Status().Self.WrittenBytes - before; (status != 507 && status != 0) || wrote > most {
			t.Errorf("status %d after %d bytes", status, wrote)
		}
	}

	upload(bytes.NewReader(make([]byte, 40*mib)), 0)
	upload(io.MultiReader(bytes.NewReader(make([]byte, 40*mib))), 10*mib) // of unknown length
	until(t, "the kernel has released the refused upload", func() bool {
		used, _ := df(t, dir)
		return used == 0
	})
	s.ask(201, "PUT", "fits", content(1, 8*mib))
	s.ask(204, "DELETE", "fits", nil)
	s.kill()

	removed = open(name, os.O_CREATE)
	b.must(os.Remove(name))
	takes(removed, 5, 5)
	uses(5)
	p.Kill()
	removed.Close()
	p.Restart()
	uses(0)
}
