package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A check that has not ended with the tests starts again, in the session of the caller and so with its priority.
func TestCheckStartsAgainAfterTheTests(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	tests, end := context.WithCancel(t.Context())
	go func() {
		defer end()
		if f, err := os.Open(fifo); err == nil {
			io.Copy(io.Discard, f)
			f.Close()
		}
	}()
	const script = `read -r pid _ _ _ _ session _ </proc/$$/stat
		if [ $session = $pid ]; then : >"$0"; while :; do sleep 1; done; fi; echo again`
	r := runBesideTests(t.Context(), tests, nil, "sh", "-c", script, fifo)
	if r.err != nil || string(r.out) != "again\n" {
		t.Errorf("%q, %v", r.out, r.err)
	}
}
