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
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{}), t}
	p, other := fx.Peer(2), fx.Peer(1)

	dir, name := p.Path("q"), p.Path("q", "f")
	fx.must(os.Mkdir(dir, 0o755))
	fx.ctl(2, 0, "", "quota", "set", dir, "bytes=10M")
	openFile := func(path string, flag int) *os.File {
		f, err := os.OpenFile(path, os.O_WRONLY|flag, 0o600)
		fx.must(err)
		t.Cleanup(func() { f.Close() })
		return f
	}

	wantAccepted := func(f *os.File, offered, want int) {
		t.Helper()
		n, err := f.Write(make([]byte, offered*mib))
		if n > want*mib || n <= (want-1)*mib || errors.Is(err, unix.EDQUOT) != (want < offered) {
			t.Fatalf("%d bytes were written, want %d MiB: %v", n, want, err)
		}
	}
	awaitUsage := func(mibs int64) {
		t.Helper()
		waitUntil(t, "the other mount shows the usage", func() bool {
			used, _ := df(t, other.Path("q"))
			return (used+mib-1)/mib == mibs
		})
	}

	first, second := openFile(dir, unix.O_TMPFILE), openFile(dir, unix.O_TMPFILE)
	wantAccepted(first, 6, 6)
	wantAccepted(second, 30, 4)
	awaitUsage(10)
	fx.must(second.Close(), unix.Linkat(unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", first.Fd()), unix.AT_FDCWD, name,
		unix.AT_SYMLINK_FOLLOW), first.Close())
	awaitUsage(6)

	removed := openFile(name, os.O_APPEND)
	wantAccepted(removed, 1, 1) // these bytes are flushed after the removal
	fx.must(os.Remove(name))
	wantAccepted(removed, 30, 10)
	fx.must(removed.Close())
	awaitUsage(0) // although it is in the trash

	server := startWebDAV(t, dir, t.TempDir())
	wantUploadRefused := func(body io.Reader, maxWritten uint64) {
		t.Helper()
		before := p.Status().Self.WrittenBytes
		status, _, _ := server.send("PUT", "large", body) // the connection may end before the answer is read
		if written := p.Status().Self.WrittenBytes - before; (status != 507 && status != 0) || written > maxWritten {
			t.Errorf("status %d after %d bytes", status, written)
		}
	}

	wantUploadRefused(bytes.NewReader(make([]byte, 40*mib)), 0)
	wantUploadRefused(io.MultiReader(bytes.NewReader(make([]byte, 40*mib))), 10*mib) // of unknown length
	waitUntil(t, "the kernel has released the refused upload", func() bool {
		used, _ := df(t, dir)
		return used == 0
	})
	server.wantStatus(201, "PUT", "fits", seededBytes(1, 8*mib))
	server.wantStatus(204, "DELETE", "fits", nil)
	server.kill()

	removed = openFile(name, os.O_CREATE)
	fx.must(os.Remove(name))
	wantAccepted(removed, 5, 5)
	awaitUsage(5)
	p.Kill()
	removed.Close()
	p.Restart()
	awaitUsage(0)
}
