package worker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/net/fault"
)

func openOutputs(t *testing.T, dir string) *Worker {
	t.Helper()
	w := New(Options{Dir: dir})
	if err := w.outputs.open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.outputs.close)
	return w
}

// An attempt that wrote nothing has an empty output, also after a restart of the sidecar. One that this peer does not
// know has none.
func TestSilentAttemptHasEmptyOutputAfterRestart(t *testing.T) {
	dir := t.TempDir()
	w := openOutputs(t, dir)
	quiet, loud := w.outputs.create(1, 1), w.outputs.create(2, 1)
	fmt.Fprint(loud.Writer(Stdout), "hello")
	for _, o := range []*Output{quiet, loud} {
		if err := o.Close(); err != nil {
			t.Fatal(err)
		}
	}

	for range 2 {
		if ps, _, ended, err := w.Read(t.Context(), 1, 1, 0); len(ps) > 0 || !ended || err != nil {
			t.Error(ps, ended, err)
		}
		if ps, _, _, err := w.Read(t.Context(), 2, 1, 0); len(ps) != 1 || string(ps[0].Data) != "hello" || err != nil {
			t.Error(ps, err)
		}
		if _, _, _, err := w.Read(t.Context(), 3, 1, 0); !errors.Is(err, fault.NotExist) {
			t.Error(err)
		}
		w = openOutputs(t, dir)
	}
	if all, err := os.ReadDir(filepath.Join(dir, "output")); err != nil || len(all) != 1 {
		t.Error(all, err)
	}
}

func TestListOfSilentAttemptsIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "silent")
	s := attemptList{namesMax: 10}
	if err := s.open(path); err != nil {
		t.Fatal(err)
	}
	defer s.close()

	for i := range 31 {
		s.add(fmt.Sprintf("%02d", i))
	}

	info, err := os.Stat(path)
	if err != nil || info.Size() > 3*2*10 || len(s.names) != 10 || s.has("01") || !s.has("30") {
		t.Error(info.Size(), len(s.names), err)
	}
}

// Output that cannot be stored is not taken for silence.
func TestLostOutputIsNotReportedAsEmpty(t *testing.T) {
	dir := t.TempDir()
	w := openOutputs(t, dir)
	if err := os.Remove(filepath.Join(dir, "output")); err != nil {
		t.Fatal(err)
	}

	o := w.outputs.create(1, 1)
	if _, err := fmt.Fprint(o.Writer(Stdout), "hello"); err == nil || o.Lost() == nil {
		t.Error(err, o.Lost())
	}
	if err := o.Close(); err != nil {
		t.Error(err)
	}
	if _, _, _, err := w.Read(t.Context(), 1, 1, 0); !errors.Is(err, fault.NotExist) {
		t.Error(err)
	}
}

// Failed tasks keep their output while newer tasks lose theirs, but take at most half of the files and of the bytes.
func TestOutputOfFailedTasksStaysLonger(t *testing.T) {
	for _, c := range []struct {
		failed, done         int
		size                 int64
		keptFailed, keptDone int
	}{
		{1, 1100, 1, 1, 999},
		{600, 600, 1, 500, 500},
		{600, 100, 1, 600, 100},
		{3, 3, 64 << 20, 2, 2},
		{1, 1, 200 << 20, 0, 1},
	} {
		dir := t.TempDir()
		w := openOutputs(t, dir)
		path := func(task int) string { return filepath.Join(w.outputs.dir, outputName(uint64(task), 1)) }
		for task := range c.failed + c.done {
			modTime := time.Unix(int64(1e9+task), 0)
			err := errors.Join(os.WriteFile(path(task), nil, 0o600), os.Truncate(path(task), c.size),
				os.Chtimes(path(task), modTime, modTime))
			if err != nil {
				t.Fatal(err)
			}
			if task < c.failed {
				w.outputs.failures.add(filepath.Base(path(task)))
			}
		}

		w.outputs.close()
		openOutputs(t, dir).outputs.pruneLocked() // after a restart
		for task := range c.failed + c.done {
			want := task >= c.failed+c.done-c.keptDone || (task < c.failed && task >= c.failed-c.keptFailed)
			if _, err := os.Stat(path(task)); (err == nil) != want {
				t.Fatalf("%+v: task %d: %v", c, task, err)
			}
		}
	}
}
