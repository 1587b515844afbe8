package plane

import (
	"reflect"
	"testing"

	"dfs/cluster/level"
)

func TestKeptRoomLastsWhileItsTaskIsReady(t *testing.T) {
	w := newFixture(t)
	w.raiseLevel(level.WayBack)
	session := w.openSession("peer")
	running := w.submit(taskSpec("small"))
	w.take(session, running)
	spec := taskSpec("large")
	spec.CPUs = 2
	large := w.submit(spec, spec)

	facts := func() RoomFacts {
		reply, err := w.view().Answer(Ask{What: AskWork})
		if err == nil {
			reply, err = DecodeReply(EncodeReply(reply))
		}
		if err != nil {
			t.Fatal(err)
		}
		return reply.Room
	}

	if got := facts(); got.Starts != nil {
		t.Errorf("a sidecar of an earlier version cannot read %+v", got)
	}

	w.raiseLevel(level.TrueResults)
	w.mustPropose(&KeepRoom{ID: large, Peer: "host-a"})
	since := facts().Kept[0].Since
	w.mustPropose(&KeepRoom{ID: large, Peer: "host-b"})
	want := RoomFacts{[]int64{w.task(running).Started}, []KeptRoom{{large, "host-b", since}}}
	if got := facts(); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}

	w.mustPropose(&KeepRoom{ID: large + 1, Peer: "host-a"})
	w.take(session, large)
	w.mustPropose(&Cancel{large + 1})
	w.mustPropose(&KeepRoom{ID: large, Peer: "host-a"})
	if n := w.countRecords(key(keyKeptRoom)); n > 0 {
		t.Errorf("%d records are left", n)
	}
}
