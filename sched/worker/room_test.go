package worker

import (
	"testing"
	"time"

	"dfs/sched/plane"
)

// A long task, the notebook, starts last, and has its machine to itself. So the room begins there, and has to move.
func TestKeptRoomMovesAwayFromLongRunningTask(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim, advanceTime := startSizedCluster(t, 2)
		submitPinned := func(peer string, d time.Duration) uint64 {
			spec := sleepSpec(d)
			spec.Env = plane.RunOptions{Peer: peer}.Variables(nil)
			return sim.submit(spec)
		}
		for i := range sizedCPUs {
			submitPinned(sim.hosts[1].daemon.Self(), time.Duration(10+i)*time.Second)
		}
		advanceTime(5 * time.Second)
		notebook := submitPinned(sim.hosts[0].daemon.Self(), time.Hour)
		advanceTime(time.Second)

		specs := []plane.Spec{sizedSpec(time.Second, sizedCPUs, 0)}
		for i := range 200 {
			specs = append(specs, sleepSpec(time.Duration(3+i%3)*time.Second+time.Duration(i)*time.Millisecond))
		}
		large := sim.submit(specs...)
		advanceTime(2 * time.Second)
		work, _, err := sim.hosts[0].daemon.Ask(t.Context(), plane.Ask{What: plane.AskWork}, true)
		if kept := work.Room.Kept; err != nil || len(kept) != 1 || kept[0].Peer != sim.task(notebook).Peer {
			t.Fatalf("room is kept at %+v: %v", kept, err)
		}
		advanceTime(time.Minute)

		if task := sim.task(large); task.State != plane.TaskDone || task.Peer == sim.task(notebook).Peer {
			t.Errorf("%+v", task)
		}
	})
}
