//go:build linux

package home

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/raft"
	"dfs/cmd/dfsd/node"
	"dfs/net/memnet"
	"dfs/net/testenv"
)

const (
	slowSync  = 400 * time.Millisecond
	saveBytes = 20_000
)

func groupOf(m *Machine) *raft.Group { return m.daemon.Load().node.ClusterStatusReporter.Store.Group }

func (l *labFixture) leadingServer() *Machine {
	return l.membersWhere(func(m *Machine) bool { return groupOf(m).Status().Leading })[0]
}

// timeSaves lets the first two workstations save in turn, so that neither gets a delegation. A save is a new file, an
// fsync and a rename. The times are sorted.
func (l *labFixture) timeSaves(n int, pause time.Duration) (times []time.Duration) {
	for i := range n {
		name := l.newName("/doc")
		start := time.Now()
		l.Must(l.workstations[i%2].Use(func(d Mount) error {
			return cmp.Or(d.SaveFile(name+".tmp", newRandomSource(1).bytes(saveBytes)), d.Rename(name+".tmp", name, 0))
		}))
		times = append(times, time.Since(start))
		time.Sleep(pause)
	}
	slices.Sort(times)
	return times
}

// This test gives the figures of the manual. The clock is fake, so its times count syncs and round trips.
func TestLabSavesAreCheapDespiteSlowWorkstation(t *testing.T) {
	testenv.NeedAll(t, "starts 30 daemons")
	const saves = 60
	runLab(t, labWorkstations, func(l *labFixture) {
		leader := l.leadingServer()
		before := leader.host.Traffic(0)
		times := l.timeSaves(saves, 0)
		traffic := (leader.host.Traffic(0) - before) / saves
		t.Logf("a save takes %v, and the leader sends and receives %d bytes", times[saves/2], traffic)
		if traffic > 60_000 {
			t.Error("the leader has too much traffic")
		}

		defer l.workstations[2].SystemDisk().SlowDown(slowSync)()
		for _, pause := range []time.Duration{25 * time.Millisecond, 0} {
			start := time.Now()
			times = l.timeSaves(saves, pause)
			t.Logf("beside a slow disk, with pauses of %v: median %v, mean %v, longest %v", pause, times[saves/2],
				time.Since(start)/saves-pause, times[saves-1])
			if times[saves/2] > 10*time.Millisecond {
				t.Error("saves wait for the disk")
			}
		}
	})
}

// saveUntilUnsyncedOn makes a save that a workstation applies and does not sync. It returns the index of that machine's
// state.
func (l *labFixture) saveUntilUnsyncedOn(m *Machine) (applied uint64) {
	l.Await(m.Name+" has applied unsynced entries", func() error {
		l.timeSaves(1, 2*raft.MaxDelay)
		applied = groupOf(m).Status().Applied
		if groupOf(m).FirstUnsynced() > applied {
			return errors.New("all are synced")
		}
		return nil
	})
	return applied
}

func TestPowerCutLetsNonVoterCatchUp(t *testing.T) {
	testenv.NeedAll(t, "its story takes a second or more")
	runLab(t, 3, func(l *labFixture) {
		m := l.workstations[2]
		ctx := context.Background()
		for _, c := range []struct {
			name         string
			keepsApplied bool // the log has all applied entries afterwards
			beforeCut    func() error
		}{
			{"nothing", false, func() error { return nil }},
			{"a pause", true, func() error { time.Sleep(2 * time.Second); return nil }},
			{"a flush", true, func() error {
				return m.daemon.Load().node.ClusterStatusReporter.Store.Machine.Flush(ctx)
			}},
			{"a saved commit", true, func() error { return groupOf(m).SaveCommit(ctx) }},
			{"a stop", true, func() error { m.Stop(); return nil }},
		} {
			applied := l.saveUntilUnsyncedOn(m)
			l.Must(c.beforeCut())
			l.CutPower(m)
			salvaged, err := raft.Salvage(filepath.Join(m.SystemDisk().dir, "log"))
			if err != nil || c.keepsApplied != (salvaged.Last >= applied) {
				l.Failf("after %s the log ends at %d, and %d was applied: %v", c.name, salvaged.Last, applied, err)
			}

			m.Start()
			l.Await("it serves again", m.Ready)
			if got, want := l.longListing(m, "/"), l.longListing(l.members[0], "/"); got != want {
				l.Failf("after %s it lists\n%sinstead of\n%s", c.name, got, want)
			}
		}
	})
}

func TestRecoveryFromNonVoterWarns(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runLab(t, 3, func(l *labFixture) {
		preview := func(ctx context.Context, n *node.Node) (admin.Recovery, error) { return n.Recover(ctx, false) }
		if r := mustCtl(l.members[0], preview); r.Warning() != "" {
			l.Failf("a server warns: %s", r.Warning())
		}

		m := l.workstations[2]
		l.saveUntilUnsyncedOn(m)
		l.CutPower(l.members...)
		m.Start()

		l.Await("the preview warns", func() error {
			return m.Ctl(func(ctx context.Context, n *node.Node) error {
				if r, err := preview(ctx, n); err != nil || r.Refused != "" || r.Warning() == "" {
					return fmt.Errorf("%+v: %v", r, err)
				}
				return nil
			})
		})

		l.members = []*Machine{m}
		l.recoverFrom(l.members)
	})
}

func TestStatusNamesASlowMount(t *testing.T) {
	testenv.NeedAll(t, "starts many daemons")
	runLab(t, 3, func(l *labFixture) {
		expectSlowMount := func(want string) {
			l.timeSaves(40, 200*time.Millisecond)
			for _, m := range l.members {
				if got := mustStatus(m).Cluster.SlowMount; got != want {
					l.Failf("%s names %q instead of %q", m, got, want)
				}
			}
		}

		defer l.workstations[2].SystemDisk().SlowDown(slowSync)()
		expectSlowMount("")

		follower := l.membersExcept(l.leadingServer())[0]
		endSlowdown := follower.SystemDisk().SlowDown(100 * time.Millisecond)
		expectSlowMount(follower.Name)
		endSlowdown()
		expectSlowMount("")

		distant := l.Add(Hardware{Link: memnet.Link{Delay: laptopRoundTrip / 2}}, follower)
		expectSlowMount(distant.Name)
		distant.Stop()
		expectSlowMount("")
	})
}
