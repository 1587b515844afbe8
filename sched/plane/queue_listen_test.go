package plane

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
)

func (f *planeFixture) detectDeadlock() Deadlock {
	f.t.Helper()
	r, err := f.view().Answer(Ask{What: AskGraph})
	if err != nil {
		f.t.Fatal(err)
	}
	return r.Graph().Check()
}

// A client waits for the answer of a server, and holds what the server needs to answer.
func TestWaitForNamedSenderCanDeadlock(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateQueue{Name: "answers"})
	f.mustPropose(&CreateSemaphore{Name: "s", Permits: 1})
	client, server := f.openSession("client"), f.openSession("server")

	held := f.mustPropose(&Wait{Name: "s", Session: client, Ask: 1, Permits: 1})
	f.mustPropose(&Listen{Name: "answers", Session: client, Ask: 2, From: []string{"server"}})
	if deadlock := f.detectDeadlock(); len(deadlock.Deadlocked) > 0 {
		t.Fatalf("the server can still answer: %+v", deadlock)
	}

	f.requireRefused(fault.Refused, &Wait{Name: "s", Session: server, Ask: 1, Permits: 1, Avoid: true})
	f.mustPropose(&Wait{Name: "s", Session: server, Ask: 1, Permits: 1})
	third := f.openSession("third")
	f.mustPropose(&Wait{Name: "s", Session: third, Ask: 1, Permits: 1})

	deadlock := f.detectDeadlock()
	slices.Sort(deadlock.Deadlocked)
	if !slices.Equal(deadlock.Deadlocked, []string{"client", "server"}) ||
		!slices.Equal(deadlock.BlockedBehind, []string{"third"}) ||
		!slices.Equal(deadlock.Victims, []string{"server"}) {
		t.Fatalf("%+v", deadlock)
	}

	r, _ := f.view().Answer(Ask{What: AskGraph})
	if dot := r.Graph().DOT(); !strings.Contains(dot, `"r:message of queue answers for client" -> "p:server"`) {
		t.Error(dot)
	}

	// One more possible sender that does not wait is enough.
	f.mustPropose(&Listen{Name: "answers", Session: client, Ask: 3, From: []string{"server", "deputy"}})
	if deadlock := f.detectDeadlock(); len(deadlock.Deadlocked) > 0 {
		t.Fatalf("the deputy can answer: %+v", deadlock)
	}

	f.mustPropose(&Listen{Name: "answers", Session: client, Ask: 4, From: []string{"server"}})
	f.mustPropose(&Send{Name: "answers", Body: []byte("from nobody we know")})
	if deadlock := f.detectDeadlock(); len(deadlock.Deadlocked) > 0 {
		t.Fatalf("there is a message: %+v", deadlock)
	}

	f.mustPropose(&Receive{Name: "answers", Session: client})
	f.mustPropose(&Signal{Name: "s", Token: held.ID})
	if r, _ := f.view().Answer(Ask{What: AskGraph}); len(r.Listeners) > 0 {
		t.Fatalf("who has a message waits for none: %+v", r.Listeners)
	}
}

// Messages can stand for things that are lent: a process that holds one in flight may give it back.
func TestWaitForInFlightMessageCanDeadlock(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateQueue{Name: "printers"})
	f.mustPropose(&CreateQueue{Name: "scanners"})
	for _, q := range []string{"printers", "scanners"} {
		f.mustPropose(&Send{Name: q, Body: []byte("1")})
	}

	a, b := f.openSession("a"), f.openSession("b")
	f.mustPropose(&Receive{Name: "printers", Session: a})
	scanner := f.mustPropose(&Receive{Name: "scanners", Session: b})

	f.mustPropose(&Listen{Name: "scanners", Session: a, Ask: 1})
	f.mustPropose(&Listen{Name: "printers", Session: b, Ask: 1})

	if deadlock := f.detectDeadlock(); len(deadlock.Deadlocked) != 2 {
		t.Fatalf("%+v", deadlock)
	}
	f.mustPropose(&Settle{Name: "scanners", Receipt: scanner.ID, How: Back})
	if deadlock := f.detectDeadlock(); len(deadlock.Deadlocked) != 0 {
		t.Fatalf("%+v", deadlock)
	}
}

func TestListenerEndsOnStopOrSessionClose(t *testing.T) {
	f := newFixture(t)
	f.mustPropose(&CreateQueue{Name: "q"})
	session := f.openSession("p")
	countListeners := func() int { r, _ := f.view().Answer(Ask{What: AskGraph}); return len(r.Listeners) }

	f.mustPropose(&Listen{Name: "q", Session: session, Ask: 1, From: []string{"x"}})
	f.mustPropose(&Listen{Name: "q", Session: session, Ask: 1, Stop: true})
	// The first Listen op arrives late.
	f.requireRefused(fault.Stale, &Listen{Name: "q", Session: session, Ask: 1, From: []string{"x"}})
	if countListeners() != 0 {
		t.Fatal("it was taken back")
	}

	f.mustPropose(&Listen{Name: "q", Session: session, Ask: 2, From: []string{"x"}})
	f.mustPropose(&Listen{Name: "q", Session: session, Ask: 1, Stop: true})
	if countListeners() != 1 {
		t.Fatal("an older one was taken back")
	}
	f.mustPropose(&Close{Session: session})
	if countListeners() != 0 {
		t.Fatal("its session has ended")
	}
	checkCounts(t, f)
}
