package worker

import (
	"testing"
	"time"

	"dfs/sched/plane"
)

// A task that may run only once runs to its end on a drained peer. The other tasks do not wait for it.
func TestDrainLetsAtMostOnceTasksFinish(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		sim := startCluster(t, 2)
		drained, other := sim.hosts[0], sim.hosts[1]
		other.daemon.Drain(true)
		time.Sleep(2 * time.Second)
		onceTask := sim.submit(plane.Spec{Once: true, Estimate: int64(time.Minute)}, sleepSpec(10*time.Second))
		time.Sleep(time.Second)

		other.daemon.Drain(false)
		drained.daemon.Drain(true)
		if task := sim.waitForEnd(onceTask + 1); task.State != plane.TaskDone || task.Peer != other.machine.peer ||
			task.Attempt != 2 {
			t.Errorf("the other task: %v on %s, attempt %d", task.State, task.Peer, task.Attempt)
		}
		if task := sim.task(onceTask); task.State != plane.TaskRunning {
			t.Errorf("meanwhile: %v: %s", task.State, task.Error)
		}
		if task := sim.waitForEnd(onceTask); task.State != plane.TaskDone || task.Peer != drained.machine.peer ||
			task.Attempt != 1 {
			t.Errorf("%v on %s, attempt %d", task.State, task.Peer, task.Attempt)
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
				sim := startCluster(t, 2)
				other, leaving := sim.hosts[0], sim.hosts[1]
				other.daemon.Drain(true)
				for range 20 {
					leaving.worker.recordDuration(10 * time.Millisecond)
				}
				time.Sleep(2 * time.Second)

				sim.submit(sleepSpec(time.Minute), sleepSpec(time.Minute)) // they fill its slots
				time.Sleep(giveBackAfter / 5)
				id := sim.submit(plane.Spec{Once: true, Estimate: int64(time.Second)})
				time.Sleep(giveBackAfter / 5)
				if task := sim.task(id); task.Peer != leaving.machine.peer {
					t.Fatalf("not taken in advance: %+v", task)
				}

				other.daemon.Drain(false)
				leave(leaving)
				leaving.worker.requestStep()
				if task := sim.waitForEnd(id); task.State != plane.TaskDone || task.Peer != other.machine.peer ||
					task.Attempt != 1 {
					t.Errorf("%v on %s, attempt %d: %s", task.State, task.Peer, task.Attempt, task.Error)
				}
			})
		})
	}
}
