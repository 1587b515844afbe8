package runner

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/net/clock/clocktest"
)

func TestLogNotesDoNotSplitProgramLines(t *testing.T) {
	b := newLogBuffer()

	b.addLine("first")
	b.write([]byte("one, "))
	b.addLine("second")
	b.write([]byte("still one"))
	b.write([]byte("\ntwo\nthree"))
	b.addLine("last\n")
	b.close()

	text, _ := io.ReadAll(b)
	if want := "first\none, still one\nsecond\ntwo\nthree\nlast\n"; string(text) != want {
		t.Errorf("%q, want %q", text, want)
	}
}

func TestLogBacklogIsReadInWholeLines(t *testing.T) {
	b := newLogBuffer()
	b.write([]byte(strings.Repeat("seven b\n", 3)))

	piece := make([]byte, 20)
	n, _ := b.Read(piece)

	if got := string(piece[:n]); got != "seven b\nseven b\n" {
		t.Errorf("%q", got)
	}
}

func TestLogWritesBlockWhenBufferIsFull(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		b := newLogBuffer()
		piece := bytes.Repeat([]byte("x"), logBufferMax/4)
		written := make(chan struct{}, 8)
		go func() {
			for range cap(written) {
				b.write(piece)
				written <- struct{}{}
			}
			b.close()
		}()

		synctest.Wait()
		b.addLine("a note does not wait")

		if len(written) != 4 {
			t.Errorf("%d pieces were accepted, want 4", len(written))
		}
		if text, _ := io.ReadAll(b); bytes.Count(text, []byte("x")) != cap(written)*len(piece) {
			t.Errorf("%d bytes", len(text))
		}
	})
}

func TestLogRetryTimeoutPausesWhileFrozen(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		p := newProcess(t.Context(), Job{Log: &LogFile{}})
		retryFor := func(d time.Duration) (err error) {
			for deadline := time.Now().Add(d); err == nil && time.Now().Before(deadline); {
				err = p.stdout.log.awaitRetry(t.Context())
			}
			return err
		}

		p.Freeze()
		if err := retryFor(3 * logPatience); err != nil {
			t.Errorf("frozen: %v", err)
		}
		p.Thaw()
		if err := retryFor(2 * logPatience); err == nil {
			t.Error("a running attempt waits for ever")
		}
	})
}
