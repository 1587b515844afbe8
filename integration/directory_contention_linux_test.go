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
func churnNames(t *testing.T, writer, watcher *harness.Peer, prefix string, rounds int) (durations []time.Duration) {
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
			start := time.Now()
			if err := step.change(); err != nil {
				t.Errorf("round %d, step %d: %v", round, i, err)
				return durations
			}
			durations = append(durations, time.Since(start))
			for _, name := range []string{first, second} {
				_, err := os.Lstat(watcher.Path(name))
				if (name == step.exists && err != nil) || (name != step.exists && !errors.Is(err, fs.ErrNotExist)) {
					t.Errorf("round %d, step %d: the other mount shows the old state of %s: %v", round, i, name, err)
					return durations
				}
			}
		}
	}
	return durations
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

		var durations [2][]time.Duration
		var wg sync.WaitGroup
		for i := range durations {
			wg.Go(func() { durations[i] = churnNames(t, c.Peer(1+i), c.Peer(2-i), fmt.Sprint(i), rounds) })
		}
		wg.Wait()
		if t.Failed() {
			return
		}

		logLatencies := func(label string, sorted []time.Duration) {
			slices.Sort(sorted)
			if len(sorted) > 0 {
				n := len(sorted)
				t.Logf("%s: median %v, 99 %% within %v, longest %v", label, sorted[n/2], sorted[n*99/100], sorted[n-1])
			}
		}
		logLatencies("two mounts", slices.Concat(durations[:]...))
		logLatencies("one mount", churnNames(t, c.Peer(2), c.Peer(1), "alone", rounds))
	})
}
