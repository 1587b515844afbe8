package worker

import (
	"testing"
	"time"

	"dfs/sched/plane"
)

// A task that may run only once runs to its end on a drained peer. The other tasks do not wait for it.
func TestDrainLetsAtMostOnceTasksFinish(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		l := startCluster(t, 2)
		drained, other := l.hosts[0], l.hosts[1]
		other.daemon.Drain(true)
		time.Sleep(2 * time.Second)
		once := l.submit(plane.Spec{Once: true, Estimate: int64(time.Minute)}, sleepSpec(10*time.Second))
		time.Sleep(time.Second)

		other.daemon.Drain(false)
		drained.daemon.Drain(true)
		if x := l.waitForEnd(once + 1); x.State != plane.TaskDone || x.Peer != other.machine.peer || x.Attempt != 2 {
			t.Errorf("the other task: %v on %s, attempt %d", x.State, x.Peer, x.Attempt)
		}
		if x := l.task(once); x.State != plane.TaskRunning {
			t.Errorf("meanwhile: %v: %s", x.State, x.Error)
		}
		if x := l.waitForEnd(once); x.State != plane.TaskDone || x.Peer != drained.machine.peer || x.Attempt != 1 {
			t.Errorf("%v on %s, attempt %d", x.State, x.Peer, x.Attempt)
		}
	})
}

// A task that a peer has taken in advance has not run, so it goes to another peer even if it may run only once.
func TestUnstartedTasksAreGivenBack(t *testing.T) {
	for name, leave := range map[string]func(*workerHost){
		"drain": func(h *workerHost) { h.daemon.Drain(true) },
		"stop":  func(h *workerHost) { h.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				l := startCluster(t, 2)
				other, leaving := l.hosts[0], l.hosts[1]
				other.daemon.Drain(true)
				for range 20 {
					leaving.worker.recordDuration(10 * time.Millisecond)
				}
				time.Sleep(2 * time.Second)

				l.submit(sleepSpec(time.Minute), sleepSpec(time.Minute)) // they fill its slots
				time.Sleep(giveBackAfter / 5)
				id := l.submit(plane.Spec{Once: true, Estimate: int64(time.Second)})
				time.Sleep(giveBackAfter / 5)
				if x := l.task(id); x.Peer != leaving.machine.peer {
					t.Fatalf("not taken in advance: %+v", x)
				}

				other.daemon.Drain(false)
				leave(leaving)
				leaving.worker.requestStep()
				if x := l.waitForEnd(id); x.State != plane.TaskDone || x.Peer != other.machine.peer || x.Attempt != 1 {
					t.Errorf("%v on %s, attempt %d: %s", x.State, x.Peer, x.Attempt, x.Error)
				}
			})
		})
	}
}
