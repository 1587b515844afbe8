package integration

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// forEachKernel runs a test twice: as on this kernel, and as on kernels before 6.16.
func forEachKernel(t *testing.T, run func(t *testing.T, opts harness.Options)) {
	t.Run("this kernel", func(t *testing.T) { run(t, harness.Options{}) })
	t.Run("old kernel", func(t *testing.T) { run(t, harness.Options{Env: oldKernelEnv}) })
}

// seededBytes returns n bytes that depend on seed.
func seededBytes(seed uint64, n int) []byte {
	r := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16), byte(seed >> 24)})
	b := make([]byte, n)
	r.Read(b)
	return b
}

// When a close has returned on one mount, a stat, a read and a listing on another mount show the new state.
func TestChangesAreVisibleOnOtherMountsAfterClose(t *testing.T) {
	harness.Parallel(t)
	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		c := startPartlyWatched(t, opts)
		rounds := 1000
		if harness.Soak() {
			rounds = 10_000
		} else if testing.Short() { // in an emulated machine
			rounds = 120
		}

		staleAnswers := 0
		reportStale := func(round int, format string, args ...any) {
			staleAnswers++
			if staleAnswers <= 10 {
				t.Errorf("round %d: %s", round, fmt.Sprintf(format, args...))
			}
		}

		names := []string{}
		for i := range rounds {
			writer, reader := c.Peer(i%3+1), c.Peer((i+1+i/3%2)%3+1)
			name := fmt.Sprintf("f%d", i%40)
			want := seededBytes(uint64(i), 1+i*37%9000)
			if err := os.WriteFile(writer.Path(name), want, 0o644); err != nil {
				t.Fatalf("round %d: %v", i, err)
			}
			if !slices.Contains(names, name) {
				names = append(names, name)
			}

			if info, err := os.Stat(reader.Path(name)); err != nil || info.Size() != int64(len(want)) {
				reportStale(i, "stat: %v, want %d bytes, %v", info, len(want), err)
			}
			if got, err := os.ReadFile(reader.Path(name)); err != nil || !bytes.Equal(got, want) {
				reportStale(i, "read %d bytes that differ from the %d written, %v", len(got), len(want), err)
			}

			switch i % 10 {
			case 4: // removed for all mounts
				if err := os.Remove(writer.Path(name)); err != nil {
					t.Fatal(err)
				}
				names = slices.DeleteFunc(names, func(n string) bool { return n == name })
				if _, err := os.Stat(reader.Path(name)); !errors.Is(err, fs.ErrNotExist) {
					reportStale(i, "stat after remove: %v", err)
				}
			case 5: // a hole in pages that the other kernel has cached
				holeSize := int64(len(want) / 2)
				punchHole(t, writer.Path(name), holeSize)
				clear(want[:holeSize])
				if got, err := os.ReadFile(reader.Path(name)); err != nil || !bytes.Equal(got, want) {
					reportStale(i, "after a hole of %d bytes: %d bytes, or others, %v", holeSize, len(got), err)
				}
			case 6: // replaced by blocks of another file
				if i%50 != 6 {
					break
				}
				if err := os.WriteFile(writer.Path("large"), seededBytes(uint64(i), 2<<20), 0o644); err != nil {
					t.Fatal(err)
				}
				if err := copyOver(writer.Path("large"), writer.Path(name)); err != nil {
					t.Fatal(err)
				}
				if got, err := os.ReadFile(reader.Path(name)); err != nil ||
					!bytes.Equal(got, seededBytes(uint64(i), 2<<20)) {
					reportStale(i, "after a copy: %d bytes, or others, %v", len(got), err)
				}
				if err := os.Remove(reader.Path("large")); err != nil {
					t.Fatal(err)
				}
			case 7: // visible under its new name at once
				newName := name + "x"
				if err := os.Rename(writer.Path(name), writer.Path(newName)); err != nil {
					t.Fatal(err)
				}
				_, oldErr := os.Stat(reader.Path(name))
				info, newErr := os.Stat(reader.Path(newName))
				if !errors.Is(oldErr, fs.ErrNotExist) || newErr != nil || info.Size() != int64(len(want)) {
					reportStale(i, "after rename: old %v, new %v", oldErr, newErr)
				}
				if err := os.Rename(reader.Path(newName), reader.Path(name)); err != nil {
					t.Fatal(err)
				}
			case 0, 1, 2, 3, 8, 9: // every other kind of change
				kind := changeKinds[(i/10*7+i%10)%len(changeKinds)]
				before := describeFile(t, reader.Path(name))
				if err := kind.change(writer.Path(name), i); err != nil {
					t.Fatalf("round %d: %s: %v", i, kind.name, err)
				}
				if got, want := describeFile(t, reader.Path(name)), describeFile(t, writer.Path(name)); got != want ||
					got == before {
					reportStale(i, "after %s:\n%s\nwant\n%s\nbefore\n%s", kind.name, got, want, before)
				}
			}

			entries, err := os.ReadDir(reader.Path())
			if err != nil {
				t.Fatal(err)
			}
			var listed []string
			for _, e := range entries {
				listed = append(listed, e.Name())
			}
			slices.Sort(names)
			if !slices.Equal(listed, names) {
				reportStale(i, "listed %v, want %v", listed, names)
			}
		}

		if staleAnswers > 0 {
			t.Errorf("%d stale answers in %d rounds", staleAnswers, rounds)
		}
	})
}

// changeKinds are changes that another mount must show.
var changeKinds = []struct {
	name   string
	change func(path string, i int) error
}{
	{"chmod", func(path string, i int) error { return os.Chmod(path, fs.FileMode(0o600|i%0o177+1)) }},
	{"chown", func(path string, i int) error { return os.Chown(path, 1000+i, 2000+i) }},
	{"utimens", func(path string, i int) error {
		return os.Chtimes(path, time.Unix(int64(i), 1), time.Unix(1e9+int64(i), 123456789))
	}},
	{"truncate", func(path string, i int) error { return os.Truncate(path, int64(20_000+i)) }},
	{"an append", func(path string, _ int) error {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			_, err = f.WriteString("more")
			err = errors.Join(err, f.Close())
		}
		return err
	}},
	{"setxattr", func(path string, i int) error { return unix.Setxattr(path, "user.round", fmt.Append(nil, i), 0) }},
	{"an ACL", func(path string, i int) error {
		return unix.Setxattr(path, "system.posix_acl_access", aclFor(uint16(i%7+1)), 0)
	}},
	{"a link and its end", func(path string, _ int) error { // only the ctime differs afterwards
		return errors.Join(os.Link(path, path+"link"), os.Remove(path+"link"))
	}},
	{"a new file in its place", func(path string, i int) error {
		return errors.Join(os.WriteFile(path+"new", seededBytes(uint64(i), 77), 0o640), os.Rename(path+"new", path))
	}},
	{"removexattr", func(path string, i int) error {
		return errors.Join(unix.Setxattr(path, "user.round", fmt.Append(nil, i), 0),
			unix.Removexattr(path, "user.round"))
	}},
	{"an exchange", func(path string, i int) error {
		other := path + "other"
		return errors.Join(os.WriteFile(other, seededBytes(uint64(i), 88), 0o604),
			unix.Renameat2(unix.AT_FDCWD, other, unix.AT_FDCWD, path, unix.RENAME_EXCHANGE), os.Remove(other))
	}},
	{"a mapped write", func(path string, i int) error {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		m, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		m[0]++
		return errors.Join(unix.Msync(m, unix.MS_SYNC), unix.Munmap(m))
	}},
}

// describeFile returns everything that a program can learn about a file.
func describeFile(t *testing.T, path string) string {
	t.Helper()
	var st unix.Stat_t
	data, err := os.ReadFile(path)
	if err = errors.Join(err, unix.Lstat(path, &st)); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	description := fmt.Sprintf("inode %d, %o, %d links, of %d:%d, %d bytes, modified %v, changed %v, sum %x",
		st.Ino, st.Mode, st.Nlink, st.Uid, st.Gid, st.Size, st.Mtim, st.Ctim, sha256.Sum256(data))
	for _, name := range []string{"user.round", "system.posix_acl_access"} {
		value := make([]byte, 256)
		n, err := unix.Getxattr(path, name, value)
		description += fmt.Sprintf(", %s %x %v", name, value[:max(n, 0)], err)
	}
	return description
}

// punchHole makes a hole of n bytes at the start of a file.
func punchHole(t *testing.T, path string, n int64) {
	t.Helper()
	if n == 0 {
		return
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err == nil {
		err = errors.Join(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, n),
			f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// copyOver copies a file over an existing one, within the drive.
func copyOver(from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return err
	}
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for n := 1; n > 0 && err == nil; { // both file offsets advance
		n, err = unix.CopyFileRange(int(src.Fd()), nil, int(dst.Fd()), nil, 1<<30, 0)
	}
	return errors.Join(err, dst.Close())
}

// Two mounts create, rename and remove in one directory as fast as they can. Both make progress at a fair rate, no
// answer is stale, no call exceeds the promised time, and only one exclusive create succeeds.
func TestContendingMountsMakeFairProgress(t *testing.T) {
	harness.Parallel(t)
	forEachKernel(t, checkContention)
	t.Run("one processor", func(t *testing.T) { checkContention(t, harness.Options{Env: []string{"GOMAXPROCS=1"}}) })
}

// conflictStallLimit is how long a call may wait while another mount changes the same directory. On an old kernel each
// of the few conflicts costs 0.3 s. The machine is under full load here, so the limit of a silent peer is added.
const conflictStallLimit = followerStallLimit + time.Second

func checkContention(t *testing.T, opts harness.Options) {
	c := startPartlyWatched(t, opts)
	duration := 4 * time.Second
	if harness.Soak() {
		duration = 100 * time.Second
	}

	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	if err := os.Mkdir(c.Peer(1).Path("busy"), 0o755); err != nil {
		t.Fatal(err)
	}

	rec := &latencyRecorder{worst: map[string]time.Duration{}}
	var holders atomic.Int32
	var steps [2]int
	var wg sync.WaitGroup
	for k := range steps {
		ownDir, otherDir := c.Peer(k+1).Path("busy"), c.Peer(2-k).Path("busy")
		wg.Go(func() { // own names, checked through the other mount
			for i := 0; ctx.Err() == nil; i++ {
				if err := createRenameRemove(rec, ownDir, otherDir,
					fmt.Sprintf("%d-%d", k, i%8), &steps[k]); err != nil {
					t.Error(err)
					return
				}
			}
		})
		wg.Go(func() { // one name for which both mounts compete
			for ctx.Err() == nil {
				if err := createExclusively(rec, filepath.Join(ownDir, "lock"), &holders); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()

	t.Logf("%v steps in %v; %v", steps, duration, rec)
	if fewest, most := min(steps[0], steps[1]), max(steps[0], steps[1]); fewest == 0 || most > 10*fewest {
		t.Errorf("the mounts made %v steps: that is no fair progress", steps)
	}
	for kind, d := range rec.worst {
		if d > withMargin(conflictStallLimit) {
			t.Errorf("one %s took %v", kind, d)
		}
	}

	if leftovers, err := os.ReadDir(c.Peer(3).Path("busy")); err != nil || (len(leftovers) > 0 && !t.Failed()) {
		t.Errorf("left over: %v, %v", leftovers, err)
	}
}

// createRenameRemove creates, renames and removes a file on one mount. After each step it checks on the other mount
// which of the two names exists. It increments steps.
func createRenameRemove(rec *latencyRecorder, ownDir, otherDir, name string, steps *int) error {
	path, newPath := filepath.Join(ownDir, name), filepath.Join(ownDir, name+"-moved")
	checkExists := func(path string, wantExists bool) error {
		return rec.measure("look", func() error {
			got, err := os.ReadFile(filepath.Join(otherDir, filepath.Base(path)))
			if (wantExists && string(got) != name) || (!wantExists && !errors.Is(err, fs.ErrNotExist)) {
				return fmt.Errorf("%s is there: %v; the other mount reads %q, %v", path, wantExists, got, err)
			}
			return nil
		})
	}

	for _, step := range []struct {
		kind                 string
		change               func() error
		oldExists, newExists bool
	}{
		{"create", func() error { return os.WriteFile(path, []byte(name), 0o644) }, true, false},
		{"rename", func() error { return os.Rename(path, newPath) }, false, true},
		{"remove", func() error { return os.Remove(newPath) }, false, false},
	} {
		if err := rec.measure(step.kind, step.change); err != nil {
			return err
		}
		if err := errors.Join(checkExists(path, step.oldExists), checkExists(newPath, step.newExists)); err != nil {
			return err
		}
		*steps++
	}
	return nil
}

// createExclusively creates a file exclusively and removes it. It does nothing if the file exists. It fails if another
// mount created the same file at the same time.
func createExclusively(rec *latencyRecorder, path string, holders *atomic.Int32) error {
	var f *os.File
	err := rec.measure("exclusive create", func() (err error) {
		f, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		return err
	})
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}

	n := holders.Add(1)
	err = f.Close()
	holders.Add(-1)
	if n != 1 {
		err = fmt.Errorf("%d mounts made the same file", n)
	}
	return errors.Join(err, rec.measure("remove", func() error { return os.Remove(path) }))
}

func TestFilesOfBoundarySizesReadBackOnOtherMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 3, harness.Options{})
	for i, n := range []int{0, 1, 511, 512, 513, 4095, 4096, 4097, 4<<20 - 1, 4 << 20, 4<<20 + 1} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			writer, reader := c.Peer(i%3+1), c.Peer((i+1)%3+1)
			name := fmt.Sprintf("size-%d", n)
			want := seededBytes(uint64(n), n)
			if err := os.WriteFile(writer.Path(name), want, 0o644); err != nil {
				t.Fatal(err)
			}
			for _, p := range []*harness.Peer{writer, reader} {
				if got, err := os.ReadFile(p.Path(name)); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("read %d bytes that differ, %v", len(got), err)
				}
			}

			// The other mount overwrites the head of the file. The rest stays.
			f, err := os.OpenFile(reader.Path(name), os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			head := seededBytes(uint64(n)+1, min(n, 100)+1)
			if _, err := f.WriteAt(head, 0); err != nil {
				t.Fatal(err)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
			want = append(head, want[min(len(head), len(want)):]...)
			if got, err := os.ReadFile(writer.Path(name)); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("after an overwrite of the head: %d bytes that differ from %d, %v", len(got), len(want), err)
			}
		})
	}
}
