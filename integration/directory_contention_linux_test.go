package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/integration/harness"
)

// churnNames creates, renames and removes a file in the root of the writer's mount, again and again, and returns how
// long each change took. Each change must show at once on the watcher's mount, which has looked at the old state.
func churnNames(t *testing.T, writer, watcher *harness.Peer, prefix string, rounds int) (took []time.Duration) {
	first, second := prefix+"-first", prefix+"-second"
	steps := []struct {
		change func() error
		exists string
	}{
		{func() error { return writeFile(writer.Path(first), nil) }, first},
		{func() error { return os.Rename(writer.Path(first), writer.Path(second)) }, second},
		{func() error { return os.Remove(writer.Path(second)) }, ""},
	}

	for round := range rounds {
		for i, step := range steps {
			began := time.Now()
			if err := step.change(); err != nil {
				t.Errorf("round %d, step %d: %v", round, i, err)
				return took
			}
			took = append(took, time.Since(began))
			for _, name := range []string{first, second} {
				_, err := os.Lstat(watcher.Path(name))
				if (name == step.exists && err != nil) || (name != step.exists && !errors.Is(err, fs.ErrNotExist)) {
					t.Errorf("round %d, step %d: the other mount shows the old state of %s: %v", round, i, name, err)
					return took
				}
			}
		}
	}
	return took
}

// Two mounts change one directory at the same time, and each sees the other's changes at once. The test reports how
// much slower a change is than with one mount alone.
func TestTwoMountsSeeConcurrentDirectoryChanges(t *testing.T) {
	harness.Parallel(t)
	forEachKernel(t, func(t *testing.T, opts harness.Options) {
		c := harness.Start(t, 2, opts)
		rounds := 30
		if harness.Soak() {
			rounds = 300
		}

		var took [2][]time.Duration
		var both sync.WaitGroup
		for i := range took {
			both.Go(func() { took[i] = churnNames(t, c.Peer(1+i), c.Peer(2-i), fmt.Sprint(i), rounds) })
		}
		both.Wait()
		if t.Failed() {
			return
		}

		report := func(what string, ds []time.Duration) {
			slices.Sort(ds)
			if len(ds) > 0 {
				n := len(ds)
				t.Logf("%s: median %v, 99 %% within %v, longest %v", what, ds[n/2], ds[n*99/100], ds[n-1])
			}
		}
		report("two mounts", slices.Concat(took[:]...))
		report("one mount", churnNames(t, c.Peer(2), c.Peer(1), "alone", rounds))
	})
}
