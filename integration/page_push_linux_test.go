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
	harness.Together(t)
	random := testenv.Rand(t)
	const (
		page  = 4096
		pages = 1024
	)
	long := 4 * time.Second
	if harness.Soak() {
		long = time.Minute
	}

	kernels(t, func(t *testing.T, opts harness.Options) {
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
	harness.Together(t)
	long := 4 * time.Second
	if harness.Soak() {
		long = time.Minute
	}

	c := harness.Start(t, 2, harness.Options{})
	s := &scribbled{t: t, random: testenv.Rand(t)}
	s.must(os.WriteFile(c.Peer(1).Path("from"), bytes.Repeat([]byte("from"), scribbledMax/4), 0o644))
	s.anew(c.Peer(1))
	ways := map[string]func(*harness.Peer){
		"write": s.write, "a map": s.mapped, "truncate": s.truncate, "an open that cuts": s.anew, "a copy": s.copy,
		"a hole": s.punch, "rename": s.replace,
	}
	names := slices.Sorted(maps.Keys(ways))
	rounds := 0

	for end := time.Now().Add(long); time.Now().Before(end); rounds++ {
		one, other := c.Peer(1+rounds%2), c.Peer(2-rounds%2)
		s.scatter(one)
		s.scatter(other)
		way := names[s.random.IntN(len(names))]
		ways[way](one)
		s.same(one, way+" here")
		s.same(other, way+" on another mount")
	}
	t.Logf("%d changes", rounds)
}

const scribbledMax = 3 << 20

// scribbled is a file that changes in many ways, with its expected content.
type scribbled struct {
	t      *testing.T
	random *testenv.SharedRand
	want   []byte
}

func (s *scribbled) must(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Fatal(err)
	}
}

func (s *scribbled) open(p *harness.Peer, flags int, do func(*os.File)) {
	f, err := os.OpenFile(p.Path("f"), flags, 0)
	s.must(err)
	do(f)
	s.must(f.Close())
}

// scatter reads random places of the file, or its beginning in small requests, so that the daemon pushes the rest.
func (s *scribbled) scatter(p *harness.Peer) {
	s.open(p, os.O_RDONLY, func(f *os.File) {
		s.must(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
		s.must(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM))
		narrow := s.random.IntN(2) == 0
		for i := range int64(12) {
			size := int64(512)
			off := i%3<<20 + s.random.Int64N(1<<20)
			if narrow {
				size = 96 << 10
				off = i * 96 << 10
			}
			if _, err := f.ReadAt(make([]byte, size), off); err != io.EOF {
				s.must(err)
			}
		}
	})
}

func (s *scribbled) same(p *harness.Peer, after string) {
	got, err := os.ReadFile(p.Path("f"))
	s.must(err)
	if !bytes.Equal(got, s.want) {
		at := 0
		for at < min(len(got), len(s.want)) && got[at] == s.want[at] {
			at++
		}
		s.t.Fatalf("after %s %d bytes of %d are read, others from %d on", after, len(got), len(s.want), at)
	}
}

// resize sets the length of the expected content.
func (s *scribbled) resize(n int) {
	s.want = append(s.want[:min(n, len(s.want)):min(n, len(s.want))], make([]byte, max(0, n-len(s.want)))...)
}

// some changes a random range of the expected content, and returns its bytes and offset.
func (s *scribbled) some() (p []byte, off int64) {
	s.resize(max(len(s.want), 1<<16))
	at := s.random.IntN(len(s.want) - 1<<14)
	for i := range 1 << 14 {
		s.want[at+i] = byte(s.random.Uint32())
	}
	return s.want[at : at+1<<14], int64(at)
}

func (s *scribbled) write(p *harness.Peer) {
	s.open(p, os.O_WRONLY, func(f *os.File) {
		s.must(f.Truncate(int64(max(len(s.want), 1<<16))))
		_, err := f.WriteAt(s.some())
		s.must(err)
	})
}

func (s *scribbled) mapped(p *harness.Peer) {
	s.open(p, os.O_RDWR, func(f *os.File) {
		s.must(f.Truncate(int64(max(len(s.want), 1<<16))))
		b, off := s.some()
		m, err := unix.Mmap(int(f.Fd()), 0, len(s.want), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		s.must(err)
		copy(m[off:], b)
		s.must(unix.Munmap(m))
	})
}

func (s *scribbled) truncate(p *harness.Peer) {
	for _, n := range []int{s.random.IntN(scribbledMax), s.random.IntN(scribbledMax/4096) * 4096} {
		s.must(os.Truncate(p.Path("f"), int64(n)))
		s.resize(n)
	}
}

func (s *scribbled) anew(p *harness.Peer) {
	s.want = bytes.Repeat([]byte{byte(s.random.Uint32())}, scribbledMax)
	s.must(os.WriteFile(p.Path("f"), s.want, 0o644))
}

func (s *scribbled) copy(p *harness.Peer) {
	src, err := os.Open(p.Path("from"))
	s.must(err)
	defer src.Close()
	s.open(p, os.O_WRONLY, func(f *os.File) {
		at := s.random.IntN(scribbledMax/2/4096) * 4096
		var from, to int64 = 0, int64(at)
		n, err := unix.CopyFileRange(int(src.Fd()), &from, int(f.Fd()), &to, scribbledMax/2, 0)
		s.must(err)
		s.resize(max(len(s.want), at+n))
		copy(s.want[at:], bytes.Repeat([]byte("from"), n/4))
	})
}

func (s *scribbled) punch(p *harness.Peer) {
	s.open(p, os.O_WRONLY, func(f *os.File) {
		at := s.random.IntN(scribbledMax / 2)
		s.must(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(at),
			scribbledMax/4))
		clear(s.want[min(at, len(s.want)):min(at+scribbledMax/4, len(s.want))])
	})
}

func (s *scribbled) replace(p *harness.Peer) {
	s.must(os.WriteFile(p.Path("g"), s.want, 0o644))
	s.must(os.Rename(p.Path("g"), p.Path("f")))
}
