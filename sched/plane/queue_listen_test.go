package plane

import (
	"slices"
	"strings"
	"testing"

	"dfs/net/fault"
)

func (w *world) deadlock() Deadlock {
	w.t.Helper()
	r, err := w.view().Answer(Ask{What: AskGraph})
	if err != nil {
		w.t.Fatal(err)
	}
	return r.Graph().Check()
}

// A client waits for the answer of a server, and holds what the server needs to answer.
func TestWaitingForNamedSenders(t *testing.T) {
	w := newWorld(t)
	w.ok(&CreateQueue{Name: "answers"})
	w.ok(&CreateSemaphore{Name: "s", Permits: 1})
	client, server := w.session("client"), w.session("server")

	held := w.ok(&Wait{Name: "s", Session: client, Ask: 1, Permits: 1})
	w.ok(&Listen{Name: "answers", Session: client, Ask: 2, From: []string{"server"}})
	if d := w.deadlock(); len(d.Deadlocked) > 0 {
		t.Fatalf("the server can still answer: %+v", d)
	}

	w.fails(fault.Refused, &Wait{Name: "s", Session: server, Ask: 1, Permits: 1, Avoid: true})
	w.ok(&Wait{Name: "s", Session: server, Ask: 1, Permits: 1})
	third := w.session("third")
	w.ok(&Wait{Name: "s", Session: third, Ask: 1, Permits: 1})

	d := w.deadlock()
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
	w.ok(&Listen{Name: "answers", Session: client, Ask: 3, From: []string{"server", "deputy"}})
	if d := w.deadlock(); len(d.Deadlocked) > 0 {
		t.Fatalf("the deputy can answer: %+v", d)
	}

	w.ok(&Listen{Name: "answers", Session: client, Ask: 4, From: []string{"server"}})
	w.ok(&Send{Name: "answers", Body: []byte("from nobody we know")})
	if d := w.deadlock(); len(d.Deadlocked) > 0 {
		t.Fatalf("there is a message: %+v", d)
	}

	w.ok(&Receive{Name: "answers", Session: client})
	w.ok(&Signal{Name: "s", Token: held.ID})
	if r, _ := w.view().Answer(Ask{What: AskGraph}); len(r.Listeners) > 0 {
		t.Fatalf("who has a message waits for none: %+v", r.Listeners)
	}
}

// Messages represent things that are lent: the process that has the last one may give it back.
func TestWaitingForALentMessage(t *testing.T) {
	w := newWorld(t)
	w.ok(&CreateQueue{Name: "printers"})
	w.ok(&CreateQueue{Name: "scanners"})
	for _, q := range []string{"printers", "scanners"} {
		w.ok(&Send{Name: q, Body: []byte("1")})
	}
	a, b := w.session("a"), w.session("b")
	w.ok(&Receive{Name: "printers", Session: a})
	scanner := w.ok(&Receive{Name: "scanners", Session: b})
	w.ok(&Listen{Name: "scanners", Session: a, Ask: 1})
	w.ok(&Listen{Name: "printers", Session: b, Ask: 1})

	if d := w.deadlock(); len(d.Deadlocked) != 2 {
		t.Fatalf("%+v", d)
	}
	w.ok(&Settle{Name: "scanners", Receipt: scanner.ID, How: Back})
	if d := w.deadlock(); len(d.Deadlocked) != 0 {
		t.Fatalf("%+v", d)
	}
}

func TestWaitsForMessagesEnd(t *testing.T) {
	w := newWorld(t)
	w.ok(&CreateQueue{Name: "q"})
	s := w.session("p")
	left := func() int { r, _ := w.view().Answer(Ask{What: AskGraph}); return len(r.Listeners) }

	w.ok(&Listen{Name: "q", Session: s, Ask: 1, From: []string{"x"}})
	w.ok(&Listen{Name: "q", Session: s, Ask: 1, Stop: true})
	w.fails(fault.Stale, &Listen{Name: "q", Session: s, Ask: 1, From: []string{"x"}}) // the first one arrives late
	if left() != 0 {
		t.Fatal("it was taken back")
	}

	w.ok(&Listen{Name: "q", Session: s, Ask: 2, From: []string{"x"}})
	w.ok(&Listen{Name: "q", Session: s, Ask: 1, Stop: true})
	if left() != 1 {
		t.Fatal("an older one was taken back")
	}
	w.ok(&Close{Session: s})
	if left() != 0 {
		t.Fatal("its session has ended")
	}
	checkCounts(t, w)
}
