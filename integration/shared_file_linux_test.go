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
	duration := 4 * time.Second
	if harness.Soak() {
		duration = time.Minute
	}
	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		c := harness.Start(t, 3, opts)
		t.Run("written anew", func(t *testing.T) { checkRewrites(t, c, duration) })
		t.Run("written by two", func(t *testing.T) { checkTwoWriters(t, c, duration/2) })
		t.Run("followed", func(t *testing.T) { checkAppends(t, c, duration/2) })
		t.Run("kept open", func(t *testing.T) { checkWriteBack(t, c) })
	})
}

// checkRewrites truncates and rewrites a file on one mount again and again. Readers on other mounts may see its old
// bytes, its new bytes or a shorter file, but never zeros, which nobody wrote.
func checkRewrites(t *testing.T, c *harness.Cluster, duration time.Duration) {
	const size = 3000
	rewrite := func(n int) error {
		return os.WriteFile(c.Peer(1).Path("f"), bytes.Repeat([]byte{byte(1 + n%255)}, size-n%100), 0o644)
	}

	err := rewrite(0)
	for n := 2; n <= 3 && err == nil; n++ {
		_, err = os.ReadFile(c.Peer(n).Path("f"))
	}
	if err = errors.Join(err, rewrite(1)); err != nil {
		t.Fatal(err)
	}

	var wg sync.WaitGroup
	var reads atomic.Int64
	deadline := time.Now().Add(duration)
	for i := range 4 {
		path := c.Peer(2 + i%2).Path("f")
		wg.Go(func() {
			for time.Now().Before(deadline) {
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
	for ; time.Now().Before(deadline); writes++ {
		if err := rewrite(writes); err != nil {
			t.Error(err)
			break
		}
	}
	wg.Wait()
	t.Logf("written %d times, read %d times", writes, reads.Load())
}

// checkAppends appends to a file on one mount. The other mounts follow it through one open descriptor each, like tail
// -f. They always see a prefix of the appended bytes, it never shrinks, and in the end they see everything.
func checkAppends(t *testing.T, c *harness.Cluster, duration time.Duration) {
	random := testenv.Rand(t)
	text := bytes.ReplaceAll(seededBytes(1, 64<<20), []byte{0}, []byte{1}) // without zeros, which no reader may see
	f, err := os.Create(c.Peer(1).Path("log"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	var length atomic.Int64 // total number of appended bytes, -1 until it is known
	length.Store(-1)
	var wg sync.WaitGroup
	for n := 2; n <= 3; n++ {
		wg.Go(func() {
			if err := followFile(c.Peer(n).Path("log"), text, &length); err != nil {
				t.Errorf("mount %d: %v", n, err)
			}
		})
	}

	offset := 0
	syncs := 0
	for deadline := time.Now().Add(duration); err == nil && offset < len(text) && time.Now().Before(deadline); {
		n := min(1+random.IntN(3000), len(text)-offset)
		if _, err = f.Write(text[offset : offset+n]); err == nil && random.IntN(4) == 0 {
			err = f.Sync()
			syncs++
		}
		offset += n
	}

	if err = errors.Join(err, f.Sync()); err != nil {
		t.Error(err)
	}
	length.Store(int64(offset))
	wg.Wait()
	t.Logf("%d bytes, synced %d times", offset, syncs)
}

// followFile reads a growing file until it has read as many bytes as length says.
func followFile(path string, text []byte, length *atomic.Int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	buf := make([]byte, 100_000)
	var offset, size int64
	for lastProgress := time.Now(); ; <-ticker.C {
		n, err := f.Read(buf)
		if err != nil && err != io.EOF {
			return err
		}
		if !bytes.HasPrefix(text[offset:], buf[:n]) {
			return fmt.Errorf("%d bytes at %d are not what was appended; %d are zeros", n, offset,
				bytes.Count(buf[:n], []byte{0}))
		}

		offset += int64(n)
		info, err := f.Stat()
		if err != nil {
			return err
		}
		if info.Size() < max(offset, size) {
			return fmt.Errorf("it had %d bytes, of which %d were read, and has %d", size, offset, info.Size())
		}
		size = info.Size()
		if n > 0 {
			lastProgress = time.Now()
		}

		switch total := length.Load(); {
		case offset == total:
			return nil
		case total >= 0 && time.Since(lastProgress) > 10*time.Second:
			return fmt.Errorf("%d bytes were appended and synced; after ten seconds only %d of them can be read", total,
				offset)
		}
	}
}

// checkTwoWriters lets two mounts overwrite one file at the same time, each in its own unaligned ranges. A third mount
// sees each byte old or new meanwhile, and all new bytes once both have closed the file.
func checkTwoWriters(t *testing.T, c *harness.Cluster, duration time.Duration) {
	random := testenv.Rand(t)
	var oldContent []byte
	if err := os.WriteFile(c.Peer(1).Path("two"), oldContent, 0o644); err != nil {
		t.Fatal(err)
	}

	rounds := 0
	for deadline := time.Now().Add(duration); time.Now().Before(deadline) && !t.Failed(); rounds++ {
		newContent := seededBytes(uint64(rounds), 1<<20+13)
		pathOn := func(k int) string { return c.Peer(1 + (rounds+k)%3).Path("two") }
		if err := writeTogether(random, pathOn(0), pathOn(1), pathOn(2), oldContent, newContent); err != nil {
			t.Errorf("round %d: %v", rounds, err)
		}
		for k := range 3 {
			if got, err := os.ReadFile(pathOn(k)); err != nil || !bytes.Equal(got, newContent) {
				t.Errorf("round %d: both have closed it, and %s reads %d bytes that differ, %v", rounds, pathOn(k),
					len(got), err)
			}
		}
		oldContent = newContent
	}
	t.Logf("%d rounds", rounds)
}

// byteRange is a range of a file.
type byteRange struct{ from, to int }

// writeTogether writes alternating ranges of a file through two paths, while it reads the file through a third.
func writeTogether(random *testenv.SharedRand, firstPath, secondPath, readerPath string,
	oldContent, newContent []byte,
) error {
	var spansByWriter [2][]byteRange
	for offset, k := 0, 0; offset < len(newContent); k++ {
		end := min(len(newContent), offset+1+random.IntN(40_000>>random.IntN(15)))
		spansByWriter[k%2] = append(spansByWriter[k%2], byteRange{offset, end})
		offset = end
	}

	results := make(chan error, 2)
	for k, path := range []string{firstPath, secondPath} {
		go func() { results <- writeSpans(random, path, newContent, spansByWriter[k]) }()
	}

	var errs []error
	var readErr error
	for len(errs) < 2 && readErr == nil {
		select {
		case err := <-results:
			errs = append(errs, err)
		default:
			readErr = checkOldOrNew(readerPath, oldContent, newContent)
		}
	}
	for len(errs) < 2 {
		errs = append(errs, <-results)
	}
	return errors.Join(append(errs, readErr)...)
}

// writeSpans writes ranges of data into a file in random order. Now and then it syncs the file, or closes and opens it.
func writeSpans(random *testenv.SharedRand, path string, data []byte, spans []byteRange) error {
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
func checkOldOrNew(path string, oldContent, newContent []byte) error {
	got, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if len(got) < len(oldContent) || len(got) > len(newContent) {
		return fmt.Errorf("%s had %d bytes, has %d and gets %d", path, len(oldContent), len(got), len(newContent))
	}
	oldContent = append(bytes.Clone(oldContent), make([]byte, len(newContent)-len(oldContent))...)
	for i, b := range got {
		if b != oldContent[i] && b != newContent[i] {
			return fmt.Errorf("%s at %d: %x, which is neither old, %x, nor new, %x",
				path, i, b, oldContent[i], newContent[i])
		}
	}
	return nil
}
