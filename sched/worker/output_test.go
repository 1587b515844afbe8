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
	silent, printing := w.outputs.create(1, 1), w.outputs.create(2, 1)
	fmt.Fprint(printing.Writer(Stdout), "hello")
	for _, output := range []*Output{silent, printing} {
		if err := output.Close(); err != nil {
			t.Fatal(err)
		}
	}

	for range 2 {
		if pieces, _, ended, err := w.Read(t.Context(), 1, 1, 0); len(pieces) > 0 || !ended || err != nil {
			t.Error(pieces, ended, err)
		}
		pieces, _, _, err := w.Read(t.Context(), 2, 1, 0)
		if len(pieces) != 1 || string(pieces[0].Data) != "hello" || err != nil {
			t.Error(pieces, err)
		}
		if _, _, _, err := w.Read(t.Context(), 3, 1, 0); !errors.Is(err, fault.NotExist) {
			t.Error(err)
		}
		w = openOutputs(t, dir)
	}
	if files, err := os.ReadDir(filepath.Join(dir, "output")); err != nil || len(files) != 1 {
		t.Error(files, err)
	}
}

func TestListOfSilentAttemptsIsBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "silent")
	list := attemptList{namesMax: 10}
	if err := list.open(path); err != nil {
		t.Fatal(err)
	}
	defer list.close()

	for i := range 31 {
		list.add(fmt.Sprintf("%02d", i))
	}

	info, err := os.Stat(path)
	if err != nil || info.Size() > 3*2*10 || len(list.names) != 10 || list.has("01") || !list.has("30") {
		t.Error(info.Size(), len(list.names), err)
	}
}

// Output that cannot be stored is not reported as empty output.
func TestLostOutputIsNotReportedAsEmpty(t *testing.T) {
	dir := t.TempDir()
	w := openOutputs(t, dir)
	if err := os.Remove(filepath.Join(dir, "output")); err != nil {
		t.Fatal(err)
	}

	output := w.outputs.create(1, 1)
	if _, err := fmt.Fprint(output.Writer(Stdout), "hello"); err == nil || output.Lost() == nil {
		t.Error(err, output.Lost())
	}
	if err := output.Close(); err != nil {
		t.Error(err)
	}
	if _, _, _, err := w.Read(t.Context(), 1, 1, 0); !errors.Is(err, fault.NotExist) {
		t.Error(err)
	}
}

// Failed tasks keep their output while newer tasks lose theirs, but take at most half of the files and of the bytes.
func TestOutputOfFailedTasksStaysLonger(t *testing.T) {
	for _, tc := range []struct {
		failedCount, doneCount int
		size                   int64
		keptFailed, keptDone   int
	}{
		{1, 1100, 1, 1, 999},
		{600, 600, 1, 500, 500},
		{600, 100, 1, 600, 100},
		{3, 3, 64 << 20, 2, 2},
		{1, 1, 200 << 20, 0, 1},
	} {
		dir := t.TempDir()
		w := openOutputs(t, dir)
		outputPath := func(task int) string { return filepath.Join(w.outputs.dir, outputName(uint64(task), 1)) }
		for task := range tc.failedCount + tc.doneCount {
			modTime := time.Unix(int64(1e9+task), 0)
			err := errors.Join(os.WriteFile(outputPath(task), nil, 0o600), os.Truncate(outputPath(task), tc.size),
				os.Chtimes(outputPath(task), modTime, modTime))
			if err != nil {
				t.Fatal(err)
			}
			if task < tc.failedCount {
				w.outputs.failures.add(filepath.Base(outputPath(task)))
			}
		}

		w.outputs.close()
		openOutputs(t, dir).outputs.pruneLocked() // after a restart
		for task := range tc.failedCount + tc.doneCount {
			want := task >= tc.failedCount+tc.doneCount-tc.keptDone ||
				(task < tc.failedCount && task >= tc.failedCount-tc.keptFailed)
			if _, err := os.Stat(outputPath(task)); (err == nil) != want {
				t.Fatalf("%+v: task %d: %v", tc, task, err)
			}
		}
	}
}

func TestReadEndPredictsOnlyFullReads(t *testing.T) {
	w := openOutputs(t, t.TempDir())
	output := w.outputs.create(1, 1)
	defer output.Close()
	for range 60 {
		fmt.Fprintf(output.Writer(Stdout), "%9999d", 0)
	}

	from := int64(0)
	for _, isFull := range []bool{true, true, false} {
		got := w.ReadEnd(1, 1, from, readMax)
		_, next, _, err := w.Read(t.Context(), 1, 1, from)
		if err != nil || (isFull && got != next) || (!isFull && got != 0) {
			t.Errorf("from %d: ReadEnd is %d, and Read ends at %d: %v", from, got, next, err)
		}
		from = next
	}
}
