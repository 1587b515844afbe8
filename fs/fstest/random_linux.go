package fstest

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/testenv"
)

var opsFlag = flag.Int("fstest.ops", 0, "operations of RunRandom; 0 leaves it to the test")

// RandomHistory is a history for RunRandom: Ops operations derived from Seed, on one file system that is visible in all
// Dirs.
type RandomHistory struct {
	Seed uint64
	Ops  int
	Dirs []string
}

const randomVar = "FSTEST_RANDOM"

// RunRandom runs random operations on a few files and compares every result with byte arrays. The operations are reads,
// writes, appends, truncations, writes through mappings, holes, copies, renames and reopenings. They use one of dirs at
// a time. All dirs must show the same file system, in which close makes written bytes visible. The caller's TestMain
// must call RunIfChild.
func RunRandom(t *testing.T, ops int, dirs ...string) {
	r := RandomHistory{Seed: testenv.Seed(t), Ops: ops, Dirs: dirs}
	if *opsFlag > 0 {
		r.Ops = *opsFlag
	}
	t.Logf("-fstest.ops=%d", r.Ops)

	start := time.Now()
	results := make(chan error)
	histories := (r.Ops + historyOps - 1) / historyOps // independent and concurrent, because they mostly wait
	for n := range histories {
		h := RandomHistory{Seed: r.Seed + uint64(n), Ops: r.Ops / histories}
		subdir := fmt.Sprintf("history-%d", n)
		must(t, "mkdir", os.Mkdir(filepath.Join(dirs[0], subdir), 0o755))
		for _, dir := range dirs {
			h.Dirs = append(h.Dirs, filepath.Join(dir, subdir))
		}
		go func() { results <- h.runInChild() }()
	}

	var errs []error
	for range histories {
		errs = append(errs, <-results)
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d operations in %v", r.Ops, time.Since(start).Round(time.Millisecond))
}

// historyOps is the length above which RunRandom splits the operations into several histories. An operation mostly
// waits for the drive, which handles many of them at once in little more time than one.
const historyOps = 100_000

// runInChild runs the history in a child process.
func (r RandomHistory) runInChild() error {
	arg, err := json.Marshal(r)
	if err != nil {
		return err
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), randomVar+"="+string(arg))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// randomChild runs the history for which this process was started.
func randomChild(arg string) error {
	var r RandomHistory
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	run := &randomRun{RandomHistory: r, rng: rand.New(rand.NewPCG(r.Seed, 1)), files: map[string]*modelFile{}}
	return run.run()
}

const (
	randomFiles = 6
	randomMax   = 1 << 20 // approximate size limit of a file
	turnMax     = 200     // maximum operations in a row in one directory
)

// randomRun is a file system and its expected content.
type randomRun struct {
	RandomHistory
	rng        *rand.Rand
	currentDir int // index of the current directory
	files      map[string]*modelFile
}

// modelFile is a file: its expected content and its open handles.
type modelFile struct {
	data      []byte
	open      []*os.File // by directory; nil if it is not open there
	readers   []*os.File // read-only handles by directory, which stay open after a turn
	recentOps []string   // the last operations on it
}

func (r *randomRun) run() error {
	defer func() {
		for _, m := range r.files {
			_ = m.closeAll()
		}
	}()

	opsUntilSwitch := 0
	for n := range r.Ops {
		opsUntilSwitch--
		if opsUntilSwitch < 0 {
			opsUntilSwitch = r.rng.IntN(turnMax)
			if err := r.switchDir(); err != nil {
				return fmt.Errorf("seed %d, turn before operation %d: %w", r.Seed, n, err)
			}
		}
		if err := r.step(n); err != nil {
			return fmt.Errorf("seed %d, operation %d: %w", r.Seed, n, err)
		}
	}
	return r.switchDir()
}

// switchDir makes written bytes visible, switches to another directory, and checks some of the files there.
func (r *randomRun) switchDir() error {
	if err := r.closeWriters(); err != nil {
		return err
	}

	r.currentDir = r.rng.IntN(len(r.Dirs))
	entries, err := os.ReadDir(r.Dirs[r.currentDir])
	if err != nil {
		return err
	}
	if len(entries) != len(r.files) {
		return fmt.Errorf("%d files in directory %d, want %d", len(entries), r.currentDir, len(r.files))
	}

	for name, m := range r.files {
		if r.rng.IntN(3) > 0 {
			continue
		}
		fi, err := os.Stat(r.path(name))
		if err != nil {
			return m.errorWithHistory("stat", err)
		}
		if fi.Size() != int64(len(m.data)) {
			return m.errorWithHistory("stat",
				fmt.Errorf("size %d in directory %d, want %d", fi.Size(), r.currentDir, len(m.data)))
		}
		if err := r.read(m, name, 0, len(m.data)+1); err != nil {
			return err
		}
	}
	return nil
}

// closeWriters closes all files that are open for writing in the current directory, concurrently.
func (r *randomRun) closeWriters() error {
	var closes sync.WaitGroup
	errs := make([]error, 0, randomFiles)
	for _, m := range r.files {
		errs = append(errs, nil)
		closeErr := &errs[len(errs)-1]
		closes.Go(func() {
			if err := m.close(r.currentDir); err != nil {
				*closeErr = m.errorWithHistory("close", err)
			}
		})
	}
	closes.Wait()
	return errors.Join(errs...)
}

func (r *randomRun) path(name string) string { return filepath.Join(r.Dirs[r.currentDir], name) }

func (m *modelFile) errorWithHistory(what string, err error) error {
	return fmt.Errorf("%s: %w\n%s", what, err, fmt.Sprintf("%q", m.recentOps))
}

func (m *modelFile) close(dir int) error {
	f := m.open[dir]
	m.open[dir] = nil
	if f == nil {
		return nil
	}
	return f.Close()
}

// handle returns the file, opened in the current directory.
func (r *randomRun) handle(m *modelFile, name string) (*os.File, error) {
	if f := m.open[r.currentDir]; f != nil {
		return f, nil
	}
	f, err := os.OpenFile(r.path(name), os.O_RDWR, 0)
	if err == nil {
		m.open[r.currentDir] = f
	}
	return f, err
}

// reader returns a handle for reading in the current directory. It may have been opened before others wrote to the
// file.
func (r *randomRun) reader(m *modelFile, name string) (f *os.File, err error) {
	if r.rng.IntN(2) == 0 {
		return r.handle(m, name)
	}
	if m.readers[r.currentDir] == nil {
		m.readers[r.currentDir], err = os.Open(r.path(name))
	}
	return m.readers[r.currentDir], err
}

func (r *randomRun) offset(max int) int {
	off := randomOffset(r.rng)
	if r.rng.IntN(50) == 0 {
		off = r.rng.IntN(randomMax)
	}
	if max > 0 {
		off %= max
	}
	return off
}

// length returns the random length of one operation.
func (r *randomRun) length() int {
	if r.rng.IntN(20) == 0 {
		return 1 + r.rng.IntN(200_000)
	}
	return 1 + r.rng.IntN(6000)
}

// step runs one operation.
func (r *randomRun) step(n int) error {
	name := fmt.Sprint("f", r.rng.IntN(randomFiles))
	m := r.files[name]
	if m == nil {
		return r.create(name)
	}
	f, err := r.handle(m, name)
	if err != nil {
		return m.errorWithHistory("open", err)
	}

	off, size := r.offset(0), r.length()
	recordOp := func(what string, args ...any) {
		if len(m.recentOps) > 30 {
			m.recentOps = m.recentOps[10:]
		}
		m.recentOps = append(m.recentOps, fmt.Sprintf("%d@%d ", n, r.currentDir)+fmt.Sprintf(what, args...))
	}

	switch action := r.rng.IntN(100); {
	case action < 32:
		recordOp("write %d at %d", size, off)
		_, err = f.WriteAt(m.writeRandom(r.rng.Uint64(), off, size), int64(off))
	case action < 64:
		recordOp("read %d at %d", size, off)
		return r.read(m, name, off, size)
	case action < 68:
		off = r.offset(len(m.data) + 1000)
		recordOp("truncate %d", off)
		m.truncate(off)
		err = f.Truncate(int64(off))
	case action < 72:
		recordOp("append %d", size)
		err = r.append(m, name, size)
	case action < 82 && len(m.data) > 0:
		off = r.rng.IntN(len(m.data))
		size = min(size, len(m.data)-off)
		recordOp("map and write %d at %d", size, off)
		p := m.writeRandom(r.rng.Uint64(), off, size)
		err = withMapping(f, off, size, unix.PROT_READ|unix.PROT_WRITE, r.rng.IntN(8) == 0, func(mapped []byte) {
			copy(mapped, p)
		})
	case action < 85:
		recordOp("punch %d at %d", size, off)
		err = m.punch(f, off, size)
	case action < 88:
		return r.copy(m, f, recordOp)
	case action < 89:
		recordOp("fsync")
		err = f.Sync()
	case action < 92:
		recordOp("reopen")
		err = m.close(r.currentDir)
	case action < 93:
		return r.rename(m, name, recordOp)
	case action < 94:
		recordOp("unlink")
		delete(r.files, name)
		err = errors.Join(os.Remove(r.path(name)), m.closeAll())
	default:
		recordOp("stat")
		fi, statErr := os.Stat(r.path(name))
		if err = statErr; err == nil && fi.Size() != int64(len(m.data)) {
			err = fmt.Errorf("size %d, want %d", fi.Size(), len(m.data))
		}
	}

	if err != nil {
		return m.errorWithHistory("the last of these operations", err)
	}
	return nil
}

func (r *randomRun) create(name string) error {
	f, err := os.OpenFile(r.path(name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	m := &modelFile{open: make([]*os.File, len(r.Dirs)), readers: make([]*os.File, len(r.Dirs))}
	m.open[r.currentDir] = f
	r.files[name] = m
	return nil
}

func (m *modelFile) closeAll() (err error) {
	for i := range m.open {
		err = errors.Join(err, m.close(i))
		if f := m.readers[i]; f != nil {
			err = errors.Join(err, f.Close())
			m.readers[i] = nil
		}
	}
	return err
}

// writeRandom writes random bytes to the model and returns them.
func (m *modelFile) writeRandom(seed uint64, off, size int) []byte {
	p := SeededBytes(seed, size)
	if grow := off + size - len(m.data); grow > 0 {
		m.data = append(m.data, make([]byte, grow)...)
	}
	copy(m.data[off:], p)
	return p
}

func (m *modelFile) truncate(size int) {
	if size <= len(m.data) {
		m.data = slices.Clone(m.data[:size])
	} else {
		m.data = append(m.data, make([]byte, size-len(m.data))...)
	}
}

// read compares a range, read with read(2) or through a mapping.
func (r *randomRun) read(m *modelFile, name string, off, size int) error {
	f, err := r.reader(m, name)
	if err != nil {
		return m.errorWithHistory("open", err)
	}

	want := m.data[min(off, len(m.data)):min(off+size, len(m.data))]
	got := make([]byte, size)
	if k, err := f.ReadAt(got, int64(off)); err != nil && err != io.EOF {
		return m.errorWithHistory("read", err)
	} else {
		got = got[:k]
	}

	if len(want) > 0 && r.rng.IntN(4) == 0 {
		if err := withMapping(f, off, len(want), unix.PROT_READ, false,
			func(p []byte) { got = bytes.Clone(p) }); err != nil {
			return m.errorWithHistory("map", err)
		}
	}

	if !bytes.Equal(got, want) {
		at := 0
		for at < min(len(got), len(want)) && got[at] == want[at] {
			at++
		}
		return m.errorWithHistory("read", fmt.Errorf("%d bytes of %d at %d in directory %d, want %d; they differ at %d",
			len(got), size, off, r.currentDir, len(want), off+at))
	}
	return nil
}

func (r *randomRun) append(m *modelFile, name string, size int) error {
	if len(m.data) > 2*randomMax {
		return nil
	}
	f, err := os.OpenFile(r.path(name), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(m.writeRandom(r.rng.Uint64(), len(m.data), size))
	return errors.Join(err, f.Close())
}

// withMapping maps [off, off+size) of a file as shared memory for call. With sync it calls msync afterwards.
func withMapping(f *os.File, off, size, prot int, sync bool, call func(p []byte)) error {
	page := os.Getpagesize()
	from := off &^ (page - 1)
	p, err := unix.Mmap(int(f.Fd()), int64(from), off+size-from, prot, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	call(p[off-from:])
	if sync {
		err = unix.Msync(p, unix.MS_SYNC)
	}
	return errors.Join(err, unix.Munmap(p))
}

// punch makes a hole, if the file system supports it.
func (m *modelFile) punch(f *os.File, off, size int) error {
	err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(off), int64(size))
	if err == nil && off < len(m.data) {
		clear(m.data[off:min(off+size, len(m.data))])
	}
	return err
}

// copy copies a range from one file to another.
func (r *randomRun) copy(m *modelFile, f *os.File, recordOp func(string, ...any)) error {
	to := fmt.Sprint("f", r.rng.IntN(randomFiles))
	target := r.files[to]
	if target == nil || target == m || len(m.data) == 0 {
		return nil
	}
	targetFile, err := r.handle(target, to)
	if err != nil {
		return target.errorWithHistory("open", err)
	}

	from, off := int64(r.rng.IntN(len(m.data))), int64(r.offset(0))
	size := min(r.length(), len(m.data)-int(from))
	recordOp("copy %d at %d to %s at %d", size, from, to, off)
	target.recentOps = append(target.recentOps, m.recentOps[len(m.recentOps)-1])
	p := slices.Clone(m.data[from:][:size])
	if grow := int(off) + size - len(target.data); grow > 0 {
		target.data = append(target.data, make([]byte, grow)...)
	}
	copy(target.data[off:], p)

	for size > 0 {
		n, err := unix.CopyFileRange(int(f.Fd()), &from, int(targetFile.Fd()), &off, size, 0)
		if err != nil || n == 0 {
			return target.errorWithHistory("copy", errors.Join(err, fmt.Errorf("%d bytes are left", size)))
		}
		size -= n
	}
	return nil
}

// rename renames a file to a new name or over another file.
func (r *randomRun) rename(m *modelFile, name string, recordOp func(string, ...any)) error {
	to := fmt.Sprint("f", r.rng.IntN(randomFiles))
	recordOp("rename %s to %s", name, to)
	if err := os.Rename(r.path(name), r.path(to)); err != nil {
		return m.errorWithHistory("rename", err)
	}
	if to == name {
		return nil
	}

	delete(r.files, name)
	if old := r.files[to]; old != nil {
		if err := old.closeAll(); err != nil {
			return old.errorWithHistory("close", err)
		}
	}
	r.files[to] = m
	return nil
}
