package integration

import (
	"bytes"
	"encoding/binary"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// After scattered reads, the daemon pushes whole ranges of a file into the kernel's cache. Meanwhile pages are written
// one by one on changing mounts. No read may show a page that is older than the last commit before the read began, on a
// file that stays open and on one that is opened again.
func TestPushedPagesAreNeverStale(t *testing.T) {
	harness.Parallel(t)
	random := testenv.Rand(t)
	const (
		pageSize  = 4096
		pageCount = 1024
	)
	duration := 4 * time.Second
	if harness.Soak() {
		duration = time.Minute
	}

	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		c := startPartlyWatched(t, opts)
		name := "pages"
		if err := os.WriteFile(c.Peer(1).Path(name), make([]byte, pageCount*pageSize), 0o644); err != nil {
			t.Fatal(err)
		}

		var committed [pageCount]atomic.Uint64
		var reads, writes atomic.Int64
		deadline := time.Now().Add(duration)
		var wg sync.WaitGroup

		writePages := func() {
			var f *os.File
			defer func() { f.Close() }()
			buf := make([]byte, pageSize)
			for n := uint64(0); time.Now().Before(deadline) && !t.Failed(); n++ {
				if n%10 == 0 { // nothing is pushed to a mount that has the file open for writing
					f.Close()
					var err error
					if f, err = os.OpenFile(c.Peer(1+int(n/10)%3).Path(name), os.O_WRONLY, 0); err != nil {
						t.Error(err)
						return
					}
				}

				index := random.IntN(pageCount)
				for i := 0; i < pageSize; i += 8 {
					binary.NativeEndian.PutUint64(buf[i:], n)
				}
				_, err := f.WriteAt(buf, int64(index)*pageSize)
				if err == nil {
					err = f.Sync()
				}
				if err != nil {
					t.Error(err)
					return
				}
				committed[index].Store(n)
				writes.Add(1)
			}
		}

		readPages := func(p *harness.Peer, reopen bool) {
			f, err := os.Open(p.Path(name))
			if err != nil {
				t.Error(err)
				return
			}
			defer func() { f.Close() }()

			buf := make([]byte, pageSize)
			for i := 0; time.Now().Before(deadline) && !t.Failed(); i++ {
				if i%500 == 499 { // drop the cache, so that reads reach the daemon again
					if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
						t.Error(err)
						return
					}
					if reopen {
						f.Close()
						if f, err = os.Open(p.Path(name)); err != nil {
							t.Error(err)
							return
						}
					}
				}

				index := random.IntN(pageCount)
				minVersion := committed[index].Load()
				if _, err := f.ReadAt(buf, int64(index)*pageSize); err != nil {
					t.Error(err)
					return
				}
				// Compare both ends: a read may see a write on the same mount half done.
				oldest := min(binary.NativeEndian.Uint64(buf), binary.NativeEndian.Uint64(buf[pageSize-8:]))
				if oldest < minVersion {
					t.Errorf("page %d shows %d, and %d was committed before the read", index, oldest, minVersion)
					return
				}
				reads.Add(1)
			}
		}

		wg.Go(writePages)
		wg.Go(func() { readPages(c.Peer(2), false) })
		wg.Go(func() { readPages(c.Peer(2), true) })
		wg.Go(func() { readPages(c.Peer(3), true) }) // this mount sometimes has the file closed
		wg.Wait()
		t.Logf("%d reads beside %d writes", reads.Load(), writes.Load())
	})
}

// Pushed pages never hide a change that a program on the same mount has just made to the file, nor one that was made on
// another mount.
func TestPushedPagesHideNoChange(t *testing.T) {
	harness.Parallel(t)
	duration := 4 * time.Second
	if harness.Soak() {
		duration = time.Minute
	}

	c := harness.Start(t, 2, harness.Options{})
	model := &modelFile{t: t, random: testenv.Rand(t)}
	model.must(os.WriteFile(c.Peer(1).Path("from"), bytes.Repeat([]byte("from"), modelFileMax/4), 0o644))
	model.rewrite(c.Peer(1))

	changes := map[string]func(*harness.Peer){
		"write":             model.write,
		"a map":             model.writeMapped,
		"truncate":          model.truncate,
		"an open that cuts": model.rewrite,
		"a copy":            model.copyRange,
		"a hole":            model.punchHole,
		"rename":            model.replace,
	}
	names := slices.Sorted(maps.Keys(changes))
	rounds := 0

	for deadline := time.Now().Add(duration); time.Now().Before(deadline); rounds++ {
		writer, other := c.Peer(1+rounds%2), c.Peer(2-rounds%2)
		model.readScattered(writer)
		model.readScattered(other)
		changeName := names[model.random.IntN(len(names))]
		changes[changeName](writer)
		model.verify(writer, changeName+" here")
		model.verify(other, changeName+" on another mount")
	}
	t.Logf("%d changes", rounds)
}

const modelFileMax = 3 << 20

// modelFile is a file that changes in many ways, with its expected content.
type modelFile struct {
	t      *testing.T
	random *testenv.SharedRand
	want   []byte
}

func (m *modelFile) must(err error) {
	if err != nil {
		m.t.Helper()
		m.t.Fatal(err)
	}
}

func (m *modelFile) withFile(p *harness.Peer, flags int, do func(*os.File)) {
	f, err := os.OpenFile(p.Path("f"), flags, 0)
	m.must(err)
	do(f)
	m.must(f.Close())
}

// readScattered reads random places of the file, or its beginning in small requests, so that the daemon pushes the
// rest.
func (m *modelFile) readScattered(p *harness.Peer) {
	m.withFile(p, os.O_RDONLY, func(f *os.File) {
		m.must(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
		m.must(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM))
		narrow := m.random.IntN(2) == 0
		for i := range int64(12) {
			size := int64(512)
			off := i%3<<20 + m.random.Int64N(1<<20)
			if narrow {
				size = 96 << 10
				off = i * 96 << 10
			}
			if _, err := f.ReadAt(make([]byte, size), off); err != io.EOF {
				m.must(err)
			}
		}
	})
}

func (m *modelFile) verify(p *harness.Peer, after string) {
	got, err := os.ReadFile(p.Path("f"))
	m.must(err)
	if !bytes.Equal(got, m.want) {
		offset := 0
		for offset < min(len(got), len(m.want)) && got[offset] == m.want[offset] {
			offset++
		}
		m.t.Fatalf("after %s %d bytes of %d are read, others from %d on", after, len(got), len(m.want), offset)
	}
}

// resize sets the length of the expected content.
func (m *modelFile) resize(n int) {
	m.want = append(m.want[:min(n, len(m.want)):min(n, len(m.want))], make([]byte, max(0, n-len(m.want)))...)
}

// changeRange changes a random range of the expected content, and returns its bytes and offset.
func (m *modelFile) changeRange() (p []byte, off int64) {
	m.resize(max(len(m.want), 1<<16))
	offset := m.random.IntN(len(m.want) - 1<<14)
	for i := range 1 << 14 {
		m.want[offset+i] = byte(m.random.Uint32())
	}
	return m.want[offset : offset+1<<14], int64(offset)
}

func (m *modelFile) write(p *harness.Peer) {
	m.withFile(p, os.O_WRONLY, func(f *os.File) {
		m.must(f.Truncate(int64(max(len(m.want), 1<<16))))
		_, err := f.WriteAt(m.changeRange())
		m.must(err)
	})
}

func (m *modelFile) writeMapped(p *harness.Peer) {
	m.withFile(p, os.O_RDWR, func(f *os.File) {
		m.must(f.Truncate(int64(max(len(m.want), 1<<16))))
		b, off := m.changeRange()
		pages, err := unix.Mmap(int(f.Fd()), 0, len(m.want), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		m.must(err)
		copy(pages[off:], b)
		m.must(unix.Munmap(pages))
	})
}

func (m *modelFile) truncate(p *harness.Peer) {
	for _, n := range []int{m.random.IntN(modelFileMax), m.random.IntN(modelFileMax/4096) * 4096} {
		m.must(os.Truncate(p.Path("f"), int64(n)))
		m.resize(n)
	}
}

func (m *modelFile) rewrite(p *harness.Peer) {
	m.want = bytes.Repeat([]byte{byte(m.random.Uint32())}, modelFileMax)
	m.must(os.WriteFile(p.Path("f"), m.want, 0o644))
}

func (m *modelFile) copyRange(p *harness.Peer) {
	src, err := os.Open(p.Path("from"))
	m.must(err)
	defer src.Close()
	m.withFile(p, os.O_WRONLY, func(f *os.File) {
		offset := m.random.IntN(modelFileMax/2/4096) * 4096
		var from, to int64 = 0, int64(offset)
		n, err := unix.CopyFileRange(int(src.Fd()), &from, int(f.Fd()), &to, modelFileMax/2, 0)
		m.must(err)
		m.resize(max(len(m.want), offset+n))
		copy(m.want[offset:], bytes.Repeat([]byte("from"), n/4))
	})
}

func (m *modelFile) punchHole(p *harness.Peer) {
	m.withFile(p, os.O_WRONLY, func(f *os.File) {
		offset := m.random.IntN(modelFileMax / 2)
		m.must(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(offset),
			modelFileMax/4))
		clear(m.want[min(offset, len(m.want)):min(offset+modelFileMax/4, len(m.want))])
	})
}

func (m *modelFile) replace(p *harness.Peer) {
	m.must(os.WriteFile(p.Path("g"), m.want, 0o644))
	m.must(os.Rename(p.Path("g"), p.Path("f")))
}
