package procstat

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// mapNewFile maps a file until the test ends, and returns its inode number.
func mapNewFile(t *testing.T, protection, flags int) uint64 {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "name with rw-s 1 2"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	memory, err := unix.Mmap(int(file.Fd()), 0, 4096, protection, flags)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Munmap(memory) })

	var st unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &st); err != nil {
		t.Fatal(err)
	}
	return st.Ino
}

func TestOnlySharedWritableMappingsCountForWriting(t *testing.T) {
	const readWrite = unix.PROT_READ | unix.PROT_WRITE
	pid := uint32(os.Getpid())

	for _, c := range []struct {
		name             string
		ino              uint64
		mapped, writable bool
	}{
		{"shared", mapNewFile(t, readWrite, unix.MAP_SHARED), true, true},
		{"another shared", mapNewFile(t, readWrite, unix.MAP_SHARED), true, true},
		{"read-only", mapNewFile(t, unix.PROT_READ, unix.MAP_SHARED), true, false},
		{"private", mapNewFile(t, readWrite, unix.MAP_PRIVATE), true, false},
		{"not mapped", 1<<32 - 2, false, false},
	} {
		if got := MayMap(pid, c.ino); got != c.mapped {
			t.Errorf("%s: MayMap returns %v", c.name, got)
		}
		if got := MayMapForWriting(pid, c.ino); got != c.writable {
			t.Errorf("%s: MayMapForWriting returns %v", c.name, got)
		}
		if got := searchMaps(pid, c.ino, true); got != c.writable {
			t.Errorf("%s: the search of the text returns %v", c.name, got)
		}
	}
}

func TestUnseenProcessMayMapAnyFile(t *testing.T) {
	if !MayMap(0, 1) || !MayMapForWriting(0, 1) {
		t.Error("process 0 counts as one that has not mapped the file")
	}
}
