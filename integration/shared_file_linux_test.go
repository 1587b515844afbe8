package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// Several mounts write and read one file at the same time.
func TestConcurrentWritesToOneFileStayConsistent(t *testing.T) {
	harness.Parallel(t)
	long := 4 * time.Second
	if harness.Soak() {
		long = time.Minute
	}
	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		c := harness.Start(t, 3, opts)
		t.Run("written anew", func(t *testing.T) { checkRewrites(t, c, long) })
		t.Run("written by two", func(t *testing.T) { checkTwoWriters(t, c, long/2) })
		t.Run("followed", func(t *testing.T) { checkAppends(t, c, long/2) })
		t.Run("kept open", func(t *testing.T) { checkWriteBack(t, c) })
	})
}

// checkRewrites truncates and rewrites a file on one mount again and again. Readers on other mounts may see its old
// bytes, its new bytes or a shorter file, but never zeros, which nobody wrote.
func checkRewrites(t *testing.T, c *harness.Cluster, long time.Duration) {
	const size = 3000
	write := func(n int) error {
		return os.WriteFile(c.Peer(1).Path("f"), bytes.Repeat([]byte{byte(1 + n%255)}, size-n%100), 0o644)
	}

	err := write(0)
	for n := 2; n <= 3 && err == nil; n++ {
		_, err = os.ReadFile(c.Peer(n).Path("f"))
	}
	if err = errors.Join(err, write(1)); err != nil {
		t.Fatal(err)
	}

	var work sync.WaitGroup
	var reads atomic.Int64
	end := time.Now().Add(long)
	for i := range 4 {
		path := c.Peer(2 + i%2).Path("f")
		work.Go(func() {
			for time.Now().Before(end) {
				b, err := os.ReadFile(path)
				if err != nil {
					t.Error(err)
					return
				}
				reads.Add(1)
				if zeros := bytes.Count(b, []byte{0}); zeros > 0 {
					t.Errorf("%d of %d bytes are zeros", zeros, len(b))
				}
			}
		})
	}

	writes := 2
	for ; time.Now().Before(end); writes++ {
		if err := write(writes); err != nil {
			t.Error(err)
			break
		}
	}
	work.Wait()
	t.Logf("written %d times, read %d times", writes, reads.Load())
}

// checkAppends appends to a file on one mount. The other mounts follow it through one open descriptor each, like tail
// -f. They always see a prefix of the appended bytes, it never shrinks, and in the end they see everything.
func checkAppends(t *testing.T, c *harness.Cluster, long time.Duration) {
	random := testenv.Rand(t)
	text := bytes.ReplaceAll(seededBytes(1, 64<<20), []byte{0}, []byte{1}) // without zeros, which no reader may see
	f, err := os.Create(c.Peer(1).Path("log"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	var length atomic.Int64 // total number of appended bytes, -1 until it is known
	length.Store(-1)
	var work sync.WaitGroup
	for n := 2; n <= 3; n++ {
		work.Go(func() {
			if err := followFile(c.Peer(n).Path("log"), text, &length); err != nil {
				t.Errorf("mount %d: %v", n, err)
			}
		})
	}

	at := 0
	syncs := 0
	for end := time.Now().Add(long); err == nil && at < len(text) && time.Now().Before(end); {
		n := min(1+random.IntN(3000), len(text)-at)
		if _, err = f.Write(text[at : at+n]); err == nil && random.IntN(4) == 0 {
			err = f.Sync()
			syncs++
		}
		at += n
	}

	if err = errors.Join(err, f.Sync()); err != nil {
		t.Error(err)
	}
	length.Store(int64(at))
	work.Wait()
	t.Logf("%d bytes, synced %d times", at, syncs)
}

// followFile reads a growing file until it has read as many bytes as length says.
func followFile(path string, text []byte, length *atomic.Int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	buf := make([]byte, 100_000)
	var at, size int64
	for last := time.Now(); ; <-pace.C {
		n, err := f.Read(buf)
		if err != nil && err != io.EOF {
			return err
		}
		if !bytes.HasPrefix(text[at:], buf[:n]) {
			return fmt.Errorf("%d bytes at %d are not what was appended; %d are zeros", n, at,
				bytes.Count(buf[:n], []byte{0}))
		}

		at += int64(n)
		info, err := f.Stat()
		if err != nil {
			return err
		}
		if info.Size() < max(at, size) {
			return fmt.Errorf("it had %d bytes, of which %d were read, and has %d", size, at, info.Size())
		}
		size = info.Size()
		if n > 0 {
			last = time.Now()
		}

		switch all := length.Load(); {
		case at == all:
			return nil
		case all >= 0 && time.Since(last) > 10*time.Second:
			return fmt.Errorf("%d bytes were appended and synced; after ten seconds only %d of them can be read", all,
				at)
		}
	}
}

// checkTwoWriters lets two mounts overwrite one file at the same time, each in its own unaligned ranges. A third mount
// sees each byte old or new meanwhile, and all new bytes once both have closed the file.
func checkTwoWriters(t *testing.T, c *harness.Cluster, long time.Duration) {
	random := testenv.Rand(t)
	var was []byte
	if err := os.WriteFile(c.Peer(1).Path("two"), was, 0o644); err != nil {
		t.Fatal(err)
	}

	rounds := 0
	for end := time.Now().Add(long); time.Now().Before(end) && !t.Failed(); rounds++ {
		is := seededBytes(uint64(rounds), 1<<20+13)
		path := func(k int) string { return c.Peer(1 + (rounds+k)%3).Path("two") }
		if err := writeTogether(random, path(0), path(1), path(2), was, is); err != nil {
			t.Errorf("round %d: %v", rounds, err)
		}
		for k := range 3 {
			if got, err := os.ReadFile(path(k)); err != nil || !bytes.Equal(got, is) {
				t.Errorf("round %d: both have closed it, and %s reads %d bytes that differ, %v", rounds, path(k),
					len(got), err)
			}
		}
		was = is
	}
	t.Logf("%d rounds", rounds)
}

// span is a range of a file.
type span struct{ from, to int }

// writeTogether writes alternating ranges of a file through two paths, while it reads the file through a third.
func writeTogether(random *testenv.SharedRand, one, other, reader string, was, is []byte) error {
	var own [2][]span
	for at, k := 0, 0; at < len(is); k++ {
		to := min(len(is), at+1+random.IntN(40_000>>random.IntN(15)))
		own[k%2] = append(own[k%2], span{at, to})
		at = to
	}

	written := make(chan error, 2)
	for k, path := range []string{one, other} {
		go func() { written <- writeSpans(random, path, is, own[k]) }()
	}

	var errs []error
	var misread error
	for len(errs) < 2 && misread == nil {
		select {
		case err := <-written:
			errs = append(errs, err)
		default:
			misread = checkOldOrNew(reader, was, is)
		}
	}
	for len(errs) < 2 {
		errs = append(errs, <-written)
	}
	return errors.Join(append(errs, misread)...)
}

// writeSpans writes ranges of data into a file in random order. Now and then it syncs the file, or closes and opens it.
func writeSpans(random *testenv.SharedRand, path string, data []byte, spans []span) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { f.Close() }()

	random.Shuffle(len(spans), func(i, j int) { spans[i], spans[j] = spans[j], spans[i] })
	for _, s := range spans {
		if _, err := f.WriteAt(data[s.from:s.to], int64(s.from)); err != nil {
			return err
		}
		switch random.IntN(40) {
		case 0:
			err = f.Sync()
		case 1:
			if err = f.Close(); err == nil {
				f, err = os.OpenFile(path, os.O_WRONLY, 0)
			}
		}
		if err != nil {
			return err
		}
	}
	return f.Close()
}

// checkOldOrNew checks that every byte of a file has its old or its new value. Beyond the old end, zeros are allowed.
func checkOldOrNew(path string, was, is []byte) error {
	got, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(got) < len(was) || len(got) > len(is) {
		return fmt.Errorf("%s had %d bytes, has %d and gets %d", path, len(was), len(got), len(is))
	}
	was = append(bytes.Clone(was), make([]byte, len(is)-len(was))...)
	for i, b := range got {
		if b != was[i] && b != is[i] {
			return fmt.Errorf("%s at %d: %x, which is neither old, %x, nor new, %x", path, i, b, was[i], is[i])
		}
	}
	return nil
}
