package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/sched/plane"
)

// lateTaskHost has a task that the retiring peer takes at the last moment: just before it is drained.
type lateTaskHost struct {
	driveadmin.TaskHost
	isDrained func() bool
}

func (h lateTaskHost) SparedTasks(string) ([]admin.SparedTask, error) {
	if h.isDrained() {
		return []admin.SparedTask{{ID: 7}}, nil
	}
	return nil, nil
}

func TestRemovalWaitsForTaskTakenAtLastMoment(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		a, _, c := startThreePeers(t)
		state := func() cluster.State {
			m, _, _ := a.Membership.LookupMember(c.id.ID())
			return m.State
		}
		a.retirement.Tasks = lateTaskHost{a.plane, func() bool { return state() != cluster.Alive }}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		removal, err := a.RemovePeer(ctx, admin.RemoveAsk{Peer: "c", Yes: true})

		if removal.Removed || !errors.Is(err, fault.Refused) {
			t.Fatalf("got %+v, %v; want a refusal, because the task still runs", removal, err)
		}
		if got := state(); got != cluster.Alive {
			t.Errorf("the peer is %v afterwards, want alive", got)
		}
	})
}

func TestLeaveWaitsForTaskTakenAtLastMoment(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		_, _, c := startThreePeers(t)
		isDrained := func() bool { // as a sidecar sees it
			must(t, c.plane.ReportCapacity(t.Context(), plane.Report{Slots: 1, Capacity: 1}))
			reply, _, err := c.plane.Ask(t.Context(), plane.Ask{What: plane.AskWork}, false)
			must(t, err)
			return slices.ContainsFunc(reply.Reports, func(r plane.Report) bool { return r.Draining() })
		}
		c.retirement.Tasks = lateTaskHost{c.plane, isDrained}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := c.Leave(ctx)

		if !errors.Is(err, fault.Refused) {
			t.Fatalf("got %v, want a refusal, because the task still runs", err)
		}
		if isDrained() {
			t.Error("the peer takes no tasks, although it stays a member")
		}
	})
}
