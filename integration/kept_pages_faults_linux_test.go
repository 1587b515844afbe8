package integration

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// changeAtRandom overwrites a file, exchanges the names of two, and sets a mode. It returns the files that it changed.
func (d *dataset) changeAtRandom(writer *harness.Peer, rng *rand.Rand, modes []fs.FileMode) []int {
	d.t.Helper()
	files := rng.Perm(datasetFiles)[:4]
	d.overwrite(writer, files[0])

	modes[files[1]] ^= 0o004
	must(d.t, os.Chmod(d.path(writer, files[1]), modes[files[1]]))
	if rng.IntN(2) == 0 { // a change of a long name makes all names expire, which would hide other faults
		return files[:2]
	}

	a, b := files[2], files[3]
	must(d.t, unix.Renameat2(unix.AT_FDCWD, d.path(writer, a), unix.AT_FDCWD, d.path(writer, b), unix.RENAME_EXCHANGE))
	d.seeds[a], d.seeds[b] = d.seeds[b], d.seeds[a]
	modes[a], modes[b] = modes[b], modes[a]
	return files
}

// checkModeAndBytes checks that path has the given mode and the contents of seed. It may run on any goroutine.
func checkModeAndBytes(t *testing.T, path string, mode fs.FileMode, seed uint64) {
	if info, err := os.Stat(path); err != nil {
		t.Error(err)
	} else if info.Mode() != mode {
		t.Errorf("%s has the mode %v, want %v", path, info.Mode(), mode)
	}

	if got, err := os.ReadFile(path); err != nil {
		t.Error(err)
	} else if !bytes.Equal(got, seededBytes(seed, datasetFileBytes)) {
		t.Errorf("%s has old contents", path)
	}
}

// The daemon freezes at a random step of losing its lease. Programs then use the files by their paths, and through an
// open directory.
func TestDisconnectedMountShowsNothingOldWheneverItFreezes(t *testing.T) {
	forEachNameValidity(t, func(t *testing.T, env []string) {
		harness.NeedFUSE(t)
		harness.NeedNet(t)
		c := harness.Start(t, 1, harness.Options{Net: true, Env: env})
		server, laptop := c.Peer(1), c.AddWithFlags("--no-store", "--when-cut-off", "wait")
		data := newDataset(t, server)
		modes := make([]fs.FileMode, datasetFiles)
		for i := range modes {
			modes[i] = 0o644
			must(t, os.Chmod(data.path(server, i), modes[i]))
		}

		dir, err := os.Open(filepath.Dir(data.path(laptop, 0)))
		must(t, err)
		defer dir.Close()

		rng := rand.New(rand.NewPCG(1, 2))
		for range harness.SizeByTier(3, 14) {
			data.cache(laptop)
			c.Isolate(2)
			time.Sleep(time.Duration(200+rng.IntN(1100)) * time.Millisecond) // chooses the step
			laptop.FreezeDaemon()

			var readers sync.WaitGroup
			for _, i := range data.changeAtRandom(server, rng, modes) {
				for _, path := range []string{data.path(laptop, i), fmt.Sprintf("/proc/self/fd/%d/%d", dir.Fd(), i)} {
					readers.Go(func() { checkModeAndBytes(t, path, modes[i], data.seeds[i]) })
				}
			}

			c.Heal()
			laptop.Thaw()
			readers.Wait()
			t.Logf("%d bytes were fetched again", data.read(laptop))
		}
	})
}
