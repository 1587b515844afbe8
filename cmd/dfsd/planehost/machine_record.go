package planehost

import (
	"context"
	"sync/atomic"

	"dfs/cluster/level"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/sched/plane"
)

// recordKeeper has this member's plane.MachineRecord. The two pointers are equal once the state has the newest one.
type recordKeeper struct {
	reported, logged atomic.Pointer[plane.MachineRecord]
	changed          chan struct{} // capacity 1: the two may differ
}

// note takes the record of a report.
func (k *recordKeeper) note(record plane.MachineRecord) {
	if last := k.reported.Load(); last == nil || !last.Equal(&record) {
		k.reported.Store(&record)
	}
	k.wake()
}

func (k *recordKeeper) wake() {
	if k.reported.Load() != k.logged.Load() {
		clock.Wake(k.changed)
	}
}

// keepMachineRecord keeps this member's record in the state, until ctx ends. If the member's role or the cluster's
// level does not allow that yet, it checks again after each log entry.
func (p *SidecarBackend) keepMachineRecord(ctx context.Context) {
	if p.NoSidecar { // no report will replace the record of an earlier start
		p.record.note(plane.MachineRecord{})
	}
	for clock.Await(ctx, p.record.changed) {
		if p.Roster.Role() > cluster.User || p.State.Machine.Level() < level.Level28 {
			continue
		}

		record := p.record.reported.Load()
		if err := p.proposeMachineRecord(ctx, record); err != nil {
			p.Log.Debug("cannot record which tasks this machine admits: trying again", "err", err)
			clock.Sleep(ctx, recordRetryDelay)
		} else {
			p.record.logged.Store(record)
		}
		p.record.wake()
	}
}

func (p *SidecarBackend) proposeMachineRecord(ctx context.Context, record *plane.MachineRecord) error {
	if err := p.catchUp(ctx); err != nil {
		return err
	}

	r, _ := p.State.Machine.At(0)
	stored, err := plane.NewView(r).MachineRecord(p.ID.ID())
	r.Close()
	if err != nil || stored.Equal(record) {
		return err
	}
	_, err = p.Propose(ctx, &plane.RecordMachine{MachineRecord: *record})
	return err
}

// addMachineRecords sets the Record of each report.
func (p *SidecarBackend) addMachineRecords(v plane.View, reports []plane.Report) (err error) {
	ids := map[string]cluster.PeerID{}
	for _, m := range p.Roster.View().Peers {
		ids[m.Name] = m.ID
	}
	for i := range reports {
		reports[i].Record, err = v.MachineRecord(ids[reports[i].Peer])
		if err != nil {
			return err
		}
	}
	return nil
}
