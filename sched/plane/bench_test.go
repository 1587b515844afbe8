package plane

import (
	"fmt"
	"testing"
	"time"

	"dfs/cluster/level"
)

// One round of scheduling with a full queue of 50 users, of whose tasks 100 run: a task ends, a peer reads the work,
// and takes a task. With limits, "loose" stops nobody, and "tight" allows just the tasks that run.
func BenchmarkTake(b *testing.B) {
	for _, tc := range []struct {
		name string
		cpus uint64
	}{{"none", 0}, {"loose", 1_000}, {"tight", 2}} {
		for _, readsWork := range []bool{false, true} {
			b.Run(fmt.Sprintf("limits=%s/read=%v", tc.name, readsWork), func(b *testing.B) {
				benchmarkTake(b, tc.cpus, readsWork)
			})
		}
	}
}

func benchmarkTake(b *testing.B, cpus uint64, readsWork bool) {
	const users, running = 50, 100
	f := newFixture(b)
	f.raiseLevel(level.Newest)
	mustPropose := func(op Op) Result {
		r, err := f.propose(op)
		if err != nil {
			b.Fatal(err)
		}
		return r
	}
	if cpus > 0 {
		mustPropose(&SetQuota{Account: "user:*", Limits: []Limit{{Of: "cpus", Most: cpus}}})
	}

	var firstIDs [users]uint64
	for i := range firstIDs {
		op := submitOpOf(MemberOwner(uint32(1000+i)), TasksMax/users)
		for k := range op.Tasks {
			op.Tasks[k].Login = fmt.Sprint("user", i)
		}
		firstIDs[i] = mustPropose(op).ID
	}

	session := mustPropose(&Open{TTL: nanos(time.Minute)}).ID
	var ids, tokens [running]uint64
	take := func(i int) {
		tokens[i] = mustPropose(&Take{Session: session, Peer: "host-a", IDs: ids[i : i+1], Why: []string{""}}).Tokens[0]
	}
	for i := range ids {
		ids[i] = firstIDs[i%users] + uint64(i/users)
		take(i)
	}

	b.ReportAllocs()
	for i := 0; b.Loop(); i = (i + 1) % running {
		mustPropose(&Finish{ID: ids[i], Token: tokens[i], GiveBack: true}) // so the queue stays full
		if readsWork {
			state, _ := f.machine.At(0)
			reply, err := NewView(state).Answer(Ask{What: AskWork})
			state.Close()
			if _, decodeErr := DecodeReply(EncodeReply(reply)); err != nil || decodeErr != nil {
				b.Fatal(err, decodeErr)
			}
		}
		take(i)
	}
}
