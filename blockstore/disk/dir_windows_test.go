package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/windows"

	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

func createTempFile(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func TestWindowsDiskFullErrorMapsToNoSpace(t *testing.T) {
	if err := WrapError("write", &os.PathError{Err: windows.ERROR_DISK_FULL}); !errors.Is(err, fault.NoSpace) {
		t.Errorf("%v is not a lack of space", err)
	}
}

func TestBusyFileIsRetriedUntilClosed(t *testing.T) {
	f := createTempFile(t)
	calls := 0
	err := retryWhileBusy(func() error {
		calls++
		if calls == 3 {
			f.Close()
		}
		return os.Remove(f.Name())
	})
	if err != nil || calls != 3 {
		t.Errorf("%v after %d calls", err, calls)
	}

	f = createTempFile(t)
	if err := Rename(f.Name(), f.Name()+".new"); !oserr.Is(err, syscall.EBUSY) {
		t.Errorf("a file that stays open: %v", err)
	}
}

func TestSharedFileCanBeRemoved(t *testing.T) {
	f := createTempFile(t)
	f.Close()

	shared, err := OpenShared(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	if err := os.Remove(f.Name()); err != nil {
		t.Error(err)
	}
}

func TestDirSyncFailsOnlyForMissingDirectory(t *testing.T) {
	dir := t.TempDir()
	if err := Dir(dir).Sync(); err != nil {
		t.Error(err)
	}
	if err := Dir(filepath.Join(dir, "missing")).Sync(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}

// RawConn.Write holds the lock that Go takes for each read and write of a file.
func TestReadDoesNotWaitForAWrite(t *testing.T) {
	f, err := Dir(t.TempDir()).Open("file", true)
	if err != nil {
		t.Fatal(err)
	}

	const offset = 1 << 20
	if err := f.WriteAll(offset, []byte("bytes")); err != nil {
		t.Fatal(err)
	}

	raw, err := f.(file).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}

	b := make([]byte, 8)
	err = raw.Write(func(uintptr) bool {
		if n, err := f.ReadAt(b, offset+1); string(b[:n]) != "ytes" || err != io.EOF {
			t.Errorf("read %q, %v", b[:n], err)
		}
		return true
	})

	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := f.ReadAt(b, 0); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a read after Close: %v", err)
	}
}
