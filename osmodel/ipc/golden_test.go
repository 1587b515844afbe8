package ipc

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func bodyOf(s string) []byte { return []byte(s) }

func checkError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// Source: mq_overview(7).
func TestPriorityQueueMatchesManPage(t *testing.T) {
	q, err := NewQueue(4, 8)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []Message{
		{Body: bodyOf("a"), Priority: 1},
		{Body: bodyOf("b"), Priority: 5},
		{Body: bodyOf("c"), Priority: 5},
		{Body: bodyOf("d"), Priority: 0},
	} {
		if _, _, err := q.TrySend(m); err != nil {
			t.Fatal(err)
		}
	}

	_, _, err = q.TrySend(Message{Body: bodyOf("e")})
	checkError(t, err, ErrAgain)
	_, _, err = q.TrySend(Message{Body: bodyOf("too long!")})
	checkError(t, err, ErrSize)
	_, _, err = q.TrySend(Message{Priority: MaxPriority + 1})
	checkError(t, err, ErrInvalid)
	_, _, err = q.TryReceive(7)
	checkError(t, err, ErrSize)

	var got []string
	for range 4 {
		m, _, err := q.TryReceive(8)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(m.Body))
	}
	if strings.Join(got, ",") != "b,c,a,d" {
		t.Error(got)
	}

	_, _, err = q.TryReceive(8)
	checkError(t, err, ErrAgain)
	defaults, err := NewQueue(0, 0)
	if err != nil || defaults.maxMessages != 10 || defaults.maxBytes != 8192 {
		t.Errorf("defaults %+v, %v", defaults, err)
	}
}

// Source: msgrcv(2).
func TestTypedQueueMatchesManPage(t *testing.T) {
	q, err := NewTypedQueue(0)
	if err != nil {
		t.Fatal(err)
	}
	for i, kind := range []int64{3, 1, 2, 1} {
		if _, _, err := q.Send("s", Message{Body: bodyOf("wxyz"[i : i+1]), Type: kind}, true); err != nil {
			t.Fatal(err)
		}
	}

	var got []string
	for _, kind := range []int64{-2, -2, -2, 0} {
		m, blocked, _, err := q.Receive("r", kind, 10, false, true)
		if err != nil || blocked {
			t.Fatal(blocked, err)
		}
		got = append(got, string(m.Body))
	}
	if strings.Join(got, ",") != "x,z,y,w" {
		t.Error(got)
	}

	_, _, _, err = q.Receive("r", 0, 10, false, true)
	checkError(t, err, ErrNoMsg)
}

// Source: sem_overview(7).
func TestSemaphoreMatchesManPage(t *testing.T) {
	semaphore, err := NewSemaphore(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, process := range []string{"a", "b", "c"} {
		if blocked, err := semaphore.Wait(process); blocked != (i == 2) || err != nil {
			t.Errorf("%s: %v, %v", process, blocked, err)
		}
	}

	wakes, err := semaphore.Post()
	if err != nil || !slices.Equal(wokenNames(wakes), []string{"c"}) || semaphore.Value() != 0 {
		t.Errorf("%v, %v, value %d", wakes, err, semaphore.Value())
	}
	checkError(t, semaphore.TryWait(), ErrAgain)
}

// Source: Kleppmann's example of fencing tokens.
func TestFenceRejectsStaleToken(t *testing.T) {
	var storage Fence
	// Client 1 has token 33 and pauses until its lease is over. Client 2 gets token 34 and writes. Then client 1
	// writes.
	if err := storage.Admit(34); err != nil {
		t.Error(err)
	}
	checkError(t, storage.Admit(33), ErrFenced)
	if err := storage.Admit(34); err != nil {
		t.Errorf("the holder itself: %v", err)
	}
}
