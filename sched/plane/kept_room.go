package plane

import (
	"slices"

	"dfs/cluster/level"
	"dfs/net/wire"
)

// The key of the room that is kept for a large task, since level.TrueResults. It exists only while the task is ready.
//
//	03 'L' id    type KeptRoom
const keyKeptRoom = 'L'

// KeptRoom names the peer that keeps room for a large task. sched/assign decides on it.
type KeptRoom struct {
	ID    uint64 // of the task
	Peer  string
	Since int64 // when the first peer began to keep room for the task, in UTC nanoseconds
}

func (k *KeptRoom) fields(f *wire.FieldCodec) {
	wire.Uints(f, &k.ID)
	wire.String(f, &k.Peer, OwnerMax)
	wire.Ints(f, &k.Since)
}

// KeepRoom records that Peer keeps room for a task, in place of any other peer. It does nothing unless the task is
// large and ready.
type KeepRoom struct {
	ID   uint64
	Peer string
}

func (o *KeepRoom) fields(f *wire.FieldCodec) {
	wire.Uints(f, &o.ID)
	wire.String(f, &o.Peer, OwnerMax)
}
func (o *KeepRoom) check() error { return checkName("task room", o.Peer) }

func (o *KeepRoom) apply(m *stateMutator) (Result, error) {
	var t Task
	if !m.load(key(keyTask, o.ID), &t) || t.State != TaskPending || t.Waits != ForPeer || !t.Needs().IsLarge() {
		return Result{}, nil
	}

	room := KeptRoom{ID: o.ID, Since: m.opCtx.Time}
	m.load(key(keyKeptRoom, o.ID), &room)
	room.Peer = o.Peer
	m.save(key(keyKeptRoom, o.ID), &room)
	m.notifyTopic(TopicTasks)
	return Result{}, nil
}

// releaseKeptRoom is called when t stops being ready.
func (m *stateMutator) releaseKeptRoom(t *Task) {
	if t.Needs().IsLarge() && m.hasLevel(level.TrueResults) {
		m.delete(key(keyKeptRoom, t.ID))
	}
}

// RoomFacts decide where room is kept. They are empty while no large task is ready.
type RoomFacts struct {
	Starts []int64 // Task.Started for each of Reply.Attempts
	Kept   []KeptRoom
}

func (r *RoomFacts) fields(f *wire.FieldCodec) {
	wire.List(f, &r.Starts, replyItemsMax, func(v *int64) { wire.Ints(f, v) })
	wire.List(f, &r.Kept, replyItemsMax, func(k *KeptRoom) { k.fields(f) })
}

// roomFacts returns Reply.Room.
func (v View) roomFacts(work []Ready, attempts []Attempt) (facts RoomFacts, err error) {
	if !slices.ContainsFunc(work, func(r Ready) bool { return r.Needs().IsLarge() }) {
		return facts, nil
	}

	for _, a := range attempts {
		t, err := v.Task(a.ID)
		if err != nil {
			return facts, err
		}
		facts.Starts = append(facts.Starts, t.Started)
	}

	err = forEachRecord(v.reader, key(keyKeptRoom), nil, TasksMax, func(k *KeptRoom) bool {
		facts.Kept = append(facts.Kept, *k)
		return true
	})
	return facts, err
}
