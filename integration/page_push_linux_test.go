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
		page  = 4096
		pages = 1024
	)
	long := 4 * time.Second
	if harness.Soak() {
		long = time.Minute
	}

	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		c := startPartlyWatched(t, opts)
		name := "pages"
		if err := os.WriteFile(c.Peer(1).Path(name), make([]byte, pages*page), 0o644); err != nil {
			t.Fatal(err)
		}

		var committed [pages]atomic.Uint64
		var reads, writes atomic.Int64
		end := time.Now().Add(long)
		var work sync.WaitGroup

		writer := func() {
			var f *os.File
			defer func() { f.Close() }()
			buf := make([]byte, page)
			for n := uint64(0); time.Now().Before(end) && !t.Failed(); n++ {
				if n%10 == 0 { // nothing is pushed to a mount that has the file open for writing
					f.Close()
					var err error
					if f, err = os.OpenFile(c.Peer(1+int(n/10)%3).Path(name), os.O_WRONLY, 0); err != nil {
						t.Error(err)
						return
					}
				}

				at := random.IntN(pages)
				for i := 0; i < page; i += 8 {
					binary.NativeEndian.PutUint64(buf[i:], n)
				}
				_, err := f.WriteAt(buf, int64(at)*page)
				if err == nil {
					err = f.Sync()
				}
				if err != nil {
					t.Error(err)
					return
				}
				committed[at].Store(n)
				writes.Add(1)
			}
		}

		reader := func(p *harness.Peer, anew bool) {
			f, err := os.Open(p.Path(name))
			if err != nil {
				t.Error(err)
				return
			}
			defer func() { f.Close() }()

			buf := make([]byte, page)
			for i := 0; time.Now().Before(end) && !t.Failed(); i++ {
				if i%500 == 499 { // drop the cache, so that reads reach the daemon again
					if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
						t.Error(err)
						return
					}
					if anew {
						f.Close()
						if f, err = os.Open(p.Path(name)); err != nil {
							t.Error(err)
							return
						}
					}
				}

				at := random.IntN(pages)
				least := committed[at].Load()
				if _, err := f.ReadAt(buf, int64(at)*page); err != nil {
					t.Error(err)
					return
				}
				// Compare both ends: a read may see a write on the same mount half done.
				oldest := min(binary.NativeEndian.Uint64(buf), binary.NativeEndian.Uint64(buf[page-8:]))
				if oldest < least {
					t.Errorf("page %d shows %d, and %d was committed before the read", at, oldest, least)
					return
				}
				reads.Add(1)
			}
		}

		work.Go(writer)
		work.Go(func() { reader(c.Peer(2), false) })
		work.Go(func() { reader(c.Peer(2), true) })
		work.Go(func() { reader(c.Peer(3), true) }) // this mount sometimes has the file closed
		work.Wait()
		t.Logf("%d reads beside %d writes", reads.Load(), writes.Load())
	})
}

// Pushed pages never hide a change that a program on the same mount has just made to the file, nor one that was made on
// another mount.
func TestPushedPagesHideNoChange(t *testing.T) {
	harness.Parallel(t)
	long := 4 * time.Second
	if harness.Soak() {
		long = time.Minute
	}

	c := harness.Start(t, 2, harness.Options{})
	m := &modelFile{t: t, random: testenv.Rand(t)}
	m.must(os.WriteFile(c.Peer(1).Path("from"), bytes.Repeat([]byte("from"), modelFileMax/4), 0o644))
	m.rewrite(c.Peer(1))

	ways := map[string]func(*harness.Peer){
		"write":             m.write,
		"a map":             m.writeMapped,
		"truncate":          m.truncate,
		"an open that cuts": m.rewrite,
		"a copy":            m.copyRange,
		"a hole":            m.punchHole,
		"rename":            m.replace,
	}
	names := slices.Sorted(maps.Keys(ways))
	rounds := 0

	for end := time.Now().Add(long); time.Now().Before(end); rounds++ {
		one, other := c.Peer(1+rounds%2), c.Peer(2-rounds%2)
		m.readScattered(one)
		m.readScattered(other)
		way := names[m.random.IntN(len(names))]
		ways[way](one)
		m.verify(one, way+" here")
		m.verify(other, way+" on another mount")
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
		at := 0
		for at < min(len(got), len(m.want)) && got[at] == m.want[at] {
			at++
		}
		m.t.Fatalf("after %s %d bytes of %d are read, others from %d on", after, len(got), len(m.want), at)
	}
}

// resize sets the length of the expected content.
func (m *modelFile) resize(n int) {
	m.want = append(m.want[:min(n, len(m.want)):min(n, len(m.want))], make([]byte, max(0, n-len(m.want)))...)
}

// changeRange changes a random range of the expected content, and returns its bytes and offset.
func (m *modelFile) changeRange() (p []byte, off int64) {
	m.resize(max(len(m.want), 1<<16))
	at := m.random.IntN(len(m.want) - 1<<14)
	for i := range 1 << 14 {
		m.want[at+i] = byte(m.random.Uint32())
	}
	return m.want[at : at+1<<14], int64(at)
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
		at := m.random.IntN(modelFileMax/2/4096) * 4096
		var from, to int64 = 0, int64(at)
		n, err := unix.CopyFileRange(int(src.Fd()), &from, int(f.Fd()), &to, modelFileMax/2, 0)
		m.must(err)
		m.resize(max(len(m.want), at+n))
		copy(m.want[at:], bytes.Repeat([]byte("from"), n/4))
	})
}

func (m *modelFile) punchHole(p *harness.Peer) {
	m.withFile(p, os.O_WRONLY, func(f *os.File) {
		at := m.random.IntN(modelFileMax / 2)
		m.must(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(at),
			modelFileMax/4))
		clear(m.want[min(at, len(m.want)):min(at+modelFileMax/4, len(m.want))])
	})
}

func (m *modelFile) replace(p *harness.Peer) {
	m.must(os.WriteFile(p.Path("g"), m.want, 0o644))
	m.must(os.Rename(p.Path("g"), p.Path("f")))
}
