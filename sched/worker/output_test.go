package worker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"dfs/net/fault"
)

func openOutputs(t *testing.T, dir string) *Worker {
	t.Helper()
	w := New(Options{Dir: dir})
	if err := w.outputs.open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.outputs.emptyOutputs.close)
	return w
}

// An attempt that wrote nothing has an empty output, also after a restart of the sidecar. One that this peer does not
// know has none.
func TestSilentAttempts(t *testing.T) {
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

func TestSilentAttemptsAreBounded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "silent")
	s := emptyOutputList{namesMax: 10}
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
func TestLostOutput(t *testing.T) {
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
