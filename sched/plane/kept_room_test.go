package plane

import (
	"reflect"
	"testing"

	"dfs/cluster/level"
)

func TestKeptRoomLastsWhileItsTaskIsReady(t *testing.T) {
	f := newFixture(t)
	f.raiseLevel(level.Newest)
	session := f.openSession("peer")
	running := f.submit(taskSpec("small"))
	f.take(session, running)
	spec := taskSpec("large")
	spec.CPUs = 2
	large := f.submit(spec, spec)

	roomFacts := func() RoomFacts {
		reply, err := f.view().Answer(Ask{What: AskWork})
		if err == nil {
			reply, err = DecodeReply(EncodeReply(reply))
		}
		if err != nil {
			t.Fatal(err)
		}
		return reply.Room
	}

	f.mustPropose(&KeepRoom{ID: large, Peer: "host-a"})
	since := roomFacts().Kept[0].Since
	f.mustPropose(&KeepRoom{ID: large, Peer: "host-b"})
	want := RoomFacts{[]int64{f.task(running).Started}, []KeptRoom{{large, "host-b", since}}}
	if got := roomFacts(); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}

	f.mustPropose(&KeepRoom{ID: large + 1, Peer: "host-a"})
	f.take(session, large)
	f.mustPropose(&Cancel{large + 1})
	f.mustPropose(&KeepRoom{ID: large, Peer: "host-a"})
	if n := f.countRecords(key(keyKeptRoom)); n > 0 {
		t.Errorf("%d records are left", n)
	}
}
