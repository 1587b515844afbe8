package ipc

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"dfs/osmodel/internal/testseed"
)

var seed = flag.Uint64("seed", testseed.First(), "first seed of the random tests")

func TestQueueBlocksAndWakesSendersAndReceivers(t *testing.T) {
	q, err := NewQueue(1, 8)
	if err != nil {
		t.Fatal(err)
	}

	if _, blocked, _, err := q.Receive("r", 8); !blocked || err != nil {
		t.Fatal(blocked, err)
	}
	checkError(t, q.Notify("n"), nil)
	checkError(t, q.Notify("m"), ErrBusy)
	blocked, wakes, notify, err := q.Send("s1", Message{Body: bodyOf("1")})
	if blocked || notify != "" || err != nil || len(wakes) != 1 || wakes[0].Who != "r" ||
		string(wakes[0].Message.Body) != "1" {
		t.Errorf("a blocked receiver takes it without a notification: %v %v %q %v", blocked, wakes, notify, err)
	}

	if _, _, notify, err := q.Send("s2", Message{Body: bodyOf("2")}); notify != "n" || err != nil {
		t.Errorf("notify %q, %v", notify, err)
	}
	if blocked, _, _, err := q.Send("s3", Message{Body: bodyOf("3"), Priority: 9}); !blocked || err != nil {
		t.Error(blocked, err)
	}
	if blocked, _, _, err := q.Send("s4", Message{Body: bodyOf("4")}); !blocked || err != nil {
		t.Error(blocked, err)
	}

	_, _, _, err = q.Send("s4", Message{})
	checkError(t, err, ErrWaiting)
	m, wakes, err := q.TryReceive(8)
	if string(m.Body) != "2" || err != nil || !slices.Equal(wokenNames(wakes), []string{"s3"}) {
		t.Errorf("%s %v %v", m.Body, wakes, err)
	}
	if wakes := q.Expire("s4"); len(wakes) != 1 || wakes[0].Err != ErrTimedOut || q.Expire("s4") != nil {
		t.Errorf("%v", wakes)
	}
	if m, _, err := q.TryReceive(8); string(m.Body) != "3" || err != nil || q.Len() != 0 {
		t.Errorf("%s %v", m.Body, err)
	}
}

func TestNamedQueuesOpenAndUnlinkLikePOSIX(t *testing.T) {
	names := NewNames()
	for _, name := range []string{"", "/", "q", "/a/b", "/" + strings.Repeat("x", 255)} {
		_, err := names.Open(name, true, false, 0, 0)
		checkError(t, err, ErrInvalid)
	}

	_, err := names.Open("/q", false, false, 0, 0)
	checkError(t, err, ErrNoEntry)
	first, err := names.Open("/q", true, true, 2, 8)
	if err != nil {
		t.Fatal(err)
	}
	_, err = names.Open("/q", true, true, 0, 0)
	checkError(t, err, ErrExist)
	second, err := names.Open("/q", true, false, 0, 0)
	if err != nil || second.Queue != first.Queue {
		t.Fatal("another queue", err)
	}

	if _, _, err := first.TrySend(Message{Body: bodyOf("m")}); err != nil {
		t.Fatal(err)
	}
	checkError(t, names.Unlink("/q"), nil)
	checkError(t, names.Unlink("/q"), ErrNoEntry)
	_, err = names.Open("/q", false, false, 0, 0)
	checkError(t, err, ErrNoEntry)
	if m, _, err := second.TryReceive(8); string(m.Body) != "m" || err != nil {
		t.Errorf("the unlinked queue is gone: %s %v", m.Body, err)
	}

	for range 2 { // closing again changes nothing
		if remaining := first.Close(); remaining != 1 {
			t.Errorf("%d opens are left", remaining)
		}
	}
	if remaining := second.Close(); remaining != 0 {
		t.Errorf("%d opens are left", remaining)
	}
}

func TestTypedQueueWaitsAndWakes(t *testing.T) {
	q, err := NewTypedQueue(4)
	if err != nil {
		t.Fatal(err)
	}

	if _, blocked, _, err := q.Receive("r2", 2, 9, false, false); !blocked || err != nil {
		t.Fatal(blocked, err)
	}
	if _, wakes, err := q.Send("s", Message{Type: 1, Body: bodyOf("abc")}, false); len(wakes) != 0 || err != nil {
		t.Error(wakes, err)
	}
	if blocked, _, err := q.Send("s2", Message{Type: 2, Body: bodyOf("de")}, false); !blocked || err != nil {
		t.Error(blocked, err)
	}
	_, _, err = q.Send("s3", Message{Type: 2, Body: bodyOf("de")}, true)
	checkError(t, err, ErrAgain)
	_, _, _, err = q.Receive("r1", 1, 2, false, true)
	checkError(t, err, ErrSize)

	// The message is truncated. That makes room for the message of s2, for which r2 waits.
	m, _, wakes, err := q.Receive("r1", 1, 2, true, true)
	if string(m.Body) != "ab" || err != nil || !slices.Equal(wokenNames(wakes), []string{"s2", "r2"}) ||
		string(wakes[1].Message.Body) != "de" {
		t.Errorf("%s %v %v", m.Body, wakes, err)
	}

	for _, bad := range []Message{{Type: 0}, {Type: -1}, {Type: 1, Body: bodyOf("abcde")}} {
		_, _, err := q.Send("s", bad, true)
		checkError(t, err, ErrInvalid)
	}

	if _, blocked, _, _ := q.Receive("r9", 9, 9, false, false); !blocked {
		t.Error("not blocked")
	}
	if wakes := q.Remove(); len(wakes) != 1 || wakes[0].Err != ErrRemoved {
		t.Error(wakes)
	}
	_, _, err = q.Send("s", Message{Type: 1}, true)
	checkError(t, err, ErrRemoved)
}

func TestTopicDeliversToEachCurrentSubscriber(t *testing.T) {
	topic := NewTopic(2)
	checkError(t, topic.Subscribe("a"), nil)
	checkError(t, topic.Subscribe("b"), nil)
	checkError(t, topic.Subscribe("a"), ErrExist)
	if n := topic.Publish(Message{Body: bodyOf("1")}); n != 2 {
		t.Errorf("%d copies", n)
	}

	checkError(t, topic.Subscribe("late"), nil)
	_, _, err := topic.Receive("late")
	checkError(t, err, ErrAgain)
	_, _, err = topic.Receive("stranger")
	checkError(t, err, ErrNoEntry)
	for _, subscriber := range []string{"a", "b"} {
		if m, _, err := topic.Receive(subscriber); string(m.Body) != "1" || err != nil {
			t.Errorf("%s: %s %v", subscriber, m.Body, err)
		}
		_, _, err := topic.Receive(subscriber)
		checkError(t, err, ErrAgain)
	}

	topic.Unsubscribe("b")
	for range 3 {
		topic.Publish(Message{})
	}
	if _, lost, err := topic.Receive("a"); lost != 1 || err != nil {
		t.Errorf("lost %d, %v", lost, err)
	}
}

// value = initial + posts - completed waits, and never below 0. No caller waits while the value is above 0.
func TestSemaphoreValueMatchesPostsAndWaits(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 1))
		initial := rng.IntN(4)
		sem, err := NewSemaphore(initial, 6)
		if err != nil {
			t.Fatal(err)
		}

		posts := 0
		acquired := 0
		var waiters []string
		for i := range 200 {
			process := fmt.Sprint(i)
			switch rng.IntN(4) {
			case 0:
				if sem.TryWait() == nil {
					acquired++
				}
			case 1:
				if blocked, _ := sem.Wait(process); blocked {
					waiters = append(waiters, process)
				} else {
					acquired++
				}
			case 2:
				wakes, err := sem.Post()
				if err != nil {
					break
				}
				posts++
				if len(wakes) > 0 {
					if wakes[0].Who != waiters[0] {
						t.Fatalf("seed %d: %s before %s", runSeed, wakes[0].Who, waiters[0])
					}
					waiters = waiters[1:]
					acquired++
				}
			case 3:
				if len(waiters) > 0 {
					k := rng.IntN(len(waiters))
					if wakes := sem.Expire(waiters[k]); len(wakes) != 1 || wakes[0].Err != ErrTimedOut {
						t.Fatal(wakes)
					}
					waiters = slices.Delete(waiters, k, k+1)
				}
			}

			if v := sem.Value(); v != initial+posts-acquired || v < 0 || (v > 0 && len(waiters) > 0) ||
				!slices.Equal(sem.Waiting(), waiters) {
				t.Fatalf("seed %d: value %d = %d + %d - %d, waiting %v", runSeed, v, initial, posts, acquired, waiters)
			}
		}
	}

	full, _ := NewSemaphore(1, 1)
	_, err := full.Post()
	checkError(t, err, ErrOverflow)
	_, err = NewSemaphore(2, 1)
	checkError(t, err, ErrInvalid)
}

func TestSemaphoreSetOpsAreAtomicAndUndoneOnExit(t *testing.T) {
	set, err := NewSet(2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := set.SetValue(0, 1); err != nil {
		t.Fatal(err)
	}

	takeBoth := []SetOp{{0, -1, true}, {1, -1, true}}
	if blocked, _, err := set.Op("a", takeBoth, false); !blocked || err != nil || set.Values()[0] != 1 {
		t.Errorf("a part of the vector happened: %v %v %v", blocked, err, set.Values())
	}
	_, _, err = set.Op("b", takeBoth, true)
	checkError(t, err, ErrAgain)

	if blocked, _, err := set.Op("z", []SetOp{{1, 0, false}, {0, 0, false}}, false); !blocked || err != nil {
		t.Error(blocked, err)
	}
	_, wakes, err := set.Op("b", []SetOp{{1, 1, false}}, false)
	if err != nil || !slices.Equal(wokenNames(wakes), []string{"a", "z"}) { // a takes both, then z finds two zeros
		t.Errorf("%v %v", wakes, err)
	}

	set.Exit("a") // this undoes its operations
	if !slices.Equal(set.Values(), []int{1, 1}) {
		t.Error(set.Values())
	}

	if _, _, err := set.Op("c", takeBoth, false); err != nil {
		t.Fatal(err)
	}
	if _, err := set.SetValue(0, 5); err != nil {
		t.Fatal(err)
	}
	set.Exit("c") // SetValue has cleared the undo of number 0
	if !slices.Equal(set.Values(), []int{5, 1}) {
		t.Error(set.Values())
	}

	_, _, err = set.Op("c", []SetOp{{0, MaxSetValue, false}}, false)
	checkError(t, err, ErrOverflow)
	_, _, err = set.Op("c", []SetOp{{2, 1, false}}, false)
	checkError(t, err, ErrInvalid)

	if blocked, _, _ := set.Op("d", []SetOp{{0, -9, false}}, false); !blocked {
		t.Error("not blocked")
	}
	if wakes := set.Remove(); len(wakes) != 1 || wakes[0].Err != ErrRemoved {
		t.Error(wakes)
	}
	_, _, err = set.Op("d", takeBoth, false)
	checkError(t, err, ErrRemoved)
}

func TestMesaMonitorLetsSignallerContinue(t *testing.T) {
	m := NewMonitor(Mesa)
	checkEnter(t, m, "a", false)
	_, err := m.Enter("a")
	checkError(t, err, ErrDeadlock)
	checkEnter(t, m, "b", true)
	_, err = m.Enter("b")
	checkError(t, err, ErrWaiting)

	if wakes, err := m.Wait("a", "full"); err != nil || !slices.Equal(wokenNames(wakes), []string{"b"}) {
		t.Error(wakes, err)
	}
	checkEnter(t, m, "c", true)
	blocked, wakes, err := m.Signal("b", "full")
	if blocked || len(wakes) != 0 || err != nil || m.Inside() != "b" {
		t.Error("the signaller goes on", blocked, wakes, err)
	}

	if wakes, err := m.Leave("b"); err != nil || !slices.Equal(wokenNames(wakes), []string{"c"}) {
		t.Error("c was there before a came back", wakes, err)
	}
	if wakes, err := m.Leave("c"); err != nil || !slices.Equal(wokenNames(wakes), []string{"a"}) {
		t.Error(wakes, err)
	}

	_, err = m.Leave("b")
	checkError(t, err, ErrNotOwner)
	_, _, err = m.Signal("b", "full")
	checkError(t, err, ErrNotOwner)
}

func TestHoareMonitorRunsSignalledProcessFirst(t *testing.T) {
	m := NewMonitor(Hoare)
	checkEnter(t, m, "a", false)
	if _, err := m.Wait("a", "full"); err != nil {
		t.Fatal(err)
	}
	checkEnter(t, m, "b", false)
	checkEnter(t, m, "c", true)

	blocked, wakes, err := m.Signal("b", "full")
	if !blocked || err != nil || !slices.Equal(wokenNames(wakes), []string{"a"}) || m.Inside() != "a" {
		t.Error("the signalled one runs at once", blocked, wakes, err)
	}
	if wakes, err := m.Leave("a"); err != nil || !slices.Equal(wokenNames(wakes), []string{"b"}) {
		t.Error("the signaller goes before those at the door", wakes, err)
	}

	checkError(t, m.Broadcast("b", "full"), ErrInvalid)
	if blocked, _, err := m.Signal("b", "empty"); blocked || err != nil {
		t.Error("a signal that nobody waits for is lost")
	}
}

func checkEnter(t *testing.T, m *Monitor, process string, wantBlocked bool) {
	t.Helper()
	if got, err := m.Enter(process); got != wantBlocked || err != nil {
		t.Errorf("%s enters: %v, %v", process, got, err)
	}
}

func TestMonitorBroadcastWakesAllWaitersInOrder(t *testing.T) {
	m := NewMonitor(Mesa)
	for _, process := range []string{"a", "b"} {
		checkEnter(t, m, process, false)
		if _, err := m.Wait(process, "go"); err != nil {
			t.Fatal(err)
		}
	}

	checkEnter(t, m, "c", false)
	checkError(t, m.Broadcast("c", "go"), nil)
	var order []string
	for process := "c"; ; {
		wakes, err := m.Leave(process)
		if err != nil {
			t.Fatal(err)
		}
		if len(wakes) == 0 {
			break
		}
		process = wakes[0].Who
		order = append(order, process)
	}
	if strings.Join(order, "") != "ab" {
		t.Error(order)
	}
}

func TestRWLockNeverMixesReadersAndWriter(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+300; runSeed++ {
		rng := rand.New(rand.NewPCG(runSeed, 2))
		lock := NewRWLock(Preference(rng.IntN(3)))
		waiting := map[string]bool{}
		for range 200 {
			process := string(rune('a' + rng.IntN(6)))
			var wakes []Wake
			var blocked bool
			var err error
			switch rng.IntN(5) {
			case 0, 1:
				blocked, err = lock.Read(process)
			case 2:
				blocked, err = lock.Write(process)
			default:
				wakes, err = lock.Release(process)
			}

			if err == nil && blocked {
				waiting[process] = true
			}
			for _, w := range wakes {
				if !waiting[w.Who] {
					t.Fatalf("seed %d: %s was woken and did not wait", runSeed, w.Who)
				}
				delete(waiting, w.Who)
			}

			readers, writer := lock.Holders()
			if (writer != "" && len(readers) > 0) || (writer == "" && len(readers) == 0 && len(waiting) > 0) {
				t.Fatalf("seed %d: readers %v, writer %q, waiting %v", runSeed, readers, writer, waiting)
			}
		}
	}
}

func TestRWLockOrderFollowsPreference(t *testing.T) {
	for preference, want := range map[Preference]string{Fair: "w r2", ReadersFirst: "r2 w", WritersFirst: "w r2"} {
		lock := NewRWLock(preference)
		var order []string
		recordIfGranted := func(process string, blocked bool, err error) {
			if err != nil {
				t.Fatal(err)
			}
			if !blocked {
				order = append(order, process)
			}
		}

		blocked, err := lock.Read("r1")
		recordIfGranted("r1", blocked, err)
		blocked, err = lock.Write("w")
		recordIfGranted("w", blocked, err)
		blocked, err = lock.Read("r2")
		recordIfGranted("r2", blocked, err)

		for _, process := range []string{"r1", "r2", "w", "r2"} {
			wakes, err := lock.Release(process)
			if err == nil {
				order = append(order, wokenNames(wakes)...)
			}
		}
		if got := strings.Join(order, " "); got != "r1 "+want {
			t.Errorf("preference %d: %s, want r1 %s", preference, got, want)
		}
	}
}

// In many random orders, the right form of each classic problem never deadlocks, and the wrong form deadlocks in some.
func TestClassicProblemsDeadlockOnlyInWrongForm(t *testing.T) {
	for name, newStage := range map[string]func(wrong bool) *Stage{
		"philosophers": func(wrong bool) *Stage { return Philosophers(5, 3, !wrong) },
		"buffer":       func(wrong bool) *Stage { return Buffer(2, 4, 2, wrong) },
		"readers":      func(wrong bool) *Stage { return ReadersWriters(3, 2, 3, Fair, wrong) },
		"barber":       func(wrong bool) *Stage { return Barber(6, 2, wrong) },
	} {
		deadlocks := 0
		for runSeed := *seed; runSeed < *seed+300; runSeed++ {
			if outcome := newStage(false).Play(rand.New(rand.NewPCG(runSeed, 3)), 10_000); len(outcome.Blocked) > 0 ||
				outcome.Lines == 10_000 {
				t.Fatalf("%s, seed %d: %+v", name, runSeed, outcome)
			}
			if outcome := newStage(true).Play(rand.New(rand.NewPCG(runSeed, 3)), 10_000); len(outcome.Blocked) > 0 {
				deadlocks++
			}
		}
		if deadlocks == 0 {
			t.Errorf("%s: no order of 300 deadlocks the wrong form", name)
		}
	}
}

func TestBoundedBufferDeliversAllItemsInOrder(t *testing.T) {
	for runSeed := *seed; runSeed < *seed+100; runSeed++ {
		stage := Buffer(3, 5, 2, false)
		stage.Play(rand.New(rand.NewPCG(runSeed, 4)), 10_000)
		puts := 0
		takes := 0
		for _, line := range stage.Log {
			switch {
			case strings.Contains(line, "puts"):
				puts++
			case strings.Contains(line, fmt.Sprintf("takes %d", takes+1)):
				takes++
			}
			if puts-takes > 2 || takes > puts {
				t.Fatalf("seed %d: %v", runSeed, stage.Log)
			}
		}
		if puts != 15 || takes != 15 {
			t.Fatalf("seed %d: %d put, %d taken in order", runSeed, puts, takes)
		}
	}
}
