package plane

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
)

func (w *planeFixture) checkDeadlock() Deadlock {
	w.t.Helper()
	r, err := w.view().Answer(Ask{What: AskGraph})
	if err != nil {
		w.t.Fatal(err)
	}
	return r.Graph().Check()
}

// A client waits for the answer of a server, and holds what the server needs to answer.
func TestWaitForNamedSenderCanDeadlock(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateQueue{Name: "answers"})
	w.mustPropose(&CreateSemaphore{Name: "s", Permits: 1})
	client, server := w.openSession("client"), w.openSession("server")

	held := w.mustPropose(&Wait{Name: "s", Session: client, Ask: 1, Permits: 1})
	w.mustPropose(&Listen{Name: "answers", Session: client, Ask: 2, From: []string{"server"}})
	if d := w.checkDeadlock(); len(d.Deadlocked) > 0 {
		t.Fatalf("the server can still answer: %+v", d)
	}

	w.requireRefused(fault.Refused, &Wait{Name: "s", Session: server, Ask: 1, Permits: 1, Avoid: true})
	w.mustPropose(&Wait{Name: "s", Session: server, Ask: 1, Permits: 1})
	third := w.openSession("third")
	w.mustPropose(&Wait{Name: "s", Session: third, Ask: 1, Permits: 1})

	d := w.checkDeadlock()
	slices.Sort(d.Deadlocked)
	if !slices.Equal(d.Deadlocked, []string{"client", "server"}) || !slices.Equal(d.BlockedBehind, []string{"third"}) ||
		!slices.Equal(d.Victims, []string{"server"}) {
		t.Fatalf("%+v", d)
	}

	r, _ := w.view().Answer(Ask{What: AskGraph})
	if dot := r.Graph().DOT(); !strings.Contains(dot, `"r:message of queue answers for client" -> "p:server"`) {
		t.Error(dot)
	}

	// One more possible sender that does not wait is enough.
	w.mustPropose(&Listen{Name: "answers", Session: client, Ask: 3, From: []string{"server", "deputy"}})
	if d := w.checkDeadlock(); len(d.Deadlocked) > 0 {
		t.Fatalf("the deputy can answer: %+v", d)
	}

	w.mustPropose(&Listen{Name: "answers", Session: client, Ask: 4, From: []string{"server"}})
	w.mustPropose(&Send{Name: "answers", Body: []byte("from nobody we know")})
	if d := w.checkDeadlock(); len(d.Deadlocked) > 0 {
		t.Fatalf("there is a message: %+v", d)
	}

	w.mustPropose(&Receive{Name: "answers", Session: client})
	w.mustPropose(&Signal{Name: "s", Token: held.ID})
	if r, _ := w.view().Answer(Ask{What: AskGraph}); len(r.Listeners) > 0 {
		t.Fatalf("who has a message waits for none: %+v", r.Listeners)
	}
}

// Messages represent things that are lent: the process that has the last one may give it back.
func TestWaitForInFlightMessageCanDeadlock(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateQueue{Name: "printers"})
	w.mustPropose(&CreateQueue{Name: "scanners"})
	for _, q := range []string{"printers", "scanners"} {
		w.mustPropose(&Send{Name: q, Body: []byte("1")})
	}

	a, b := w.openSession("a"), w.openSession("b")
	w.mustPropose(&Receive{Name: "printers", Session: a})
	scanner := w.mustPropose(&Receive{Name: "scanners", Session: b})

	w.mustPropose(&Listen{Name: "scanners", Session: a, Ask: 1})
	w.mustPropose(&Listen{Name: "printers", Session: b, Ask: 1})

	if d := w.checkDeadlock(); len(d.Deadlocked) != 2 {
		t.Fatalf("%+v", d)
	}
	w.mustPropose(&Settle{Name: "scanners", Receipt: scanner.ID, How: Back})
	if d := w.checkDeadlock(); len(d.Deadlocked) != 0 {
		t.Fatalf("%+v", d)
	}
}

func TestListenerEndsOnStopOrSessionClose(t *testing.T) {
	w := newFixture(t)
	w.mustPropose(&CreateQueue{Name: "q"})
	s := w.openSession("p")
	left := func() int { r, _ := w.view().Answer(Ask{What: AskGraph}); return len(r.Listeners) }

	w.mustPropose(&Listen{Name: "q", Session: s, Ask: 1, From: []string{"x"}})
	w.mustPropose(&Listen{Name: "q", Session: s, Ask: 1, Stop: true})
	// The first Listen op arrives late.
	w.requireRefused(fault.Stale, &Listen{Name: "q", Session: s, Ask: 1, From: []string{"x"}})
	if left() != 0 {
		t.Fatal("it was taken back")
	}

	w.mustPropose(&Listen{Name: "q", Session: s, Ask: 2, From: []string{"x"}})
	w.mustPropose(&Listen{Name: "q", Session: s, Ask: 1, Stop: true})
	if left() != 1 {
		t.Fatal("an older one was taken back")
	}
	w.mustPropose(&Close{Session: s})
	if left() != 0 {
		t.Fatal("its session has ended")
	}
	checkCounts(t, w)
}
