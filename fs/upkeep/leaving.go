package upkeep

import (
	"context"
	"errors"
	"strings"
	"sync"

	"dfs/cluster/member"
	"dfs/cluster/stage"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// auditLeavers has the data of leaving members verified on the remaining ones, once it is copied. Each member does that
// for itself, so that the work survives a change of the leader. The leader does it for those that cannot.
func (u *Upkeep) auditLeavers(ctx context.Context) error {
	stops := map[cluster.PeerID]func(){}
	defer func() {
		for _, stop := range stops {
			stop()
		}
	}()

	concerns := func(p *cluster.Peer) bool {
		return p != nil && p.State == cluster.Lost && (p.ID == u.ID.ID() || (u.Leading() && !member.VerifiesItself(p)))
	}

	holdings := drive.Holdings{Store: u.Store, Roster: u.Roster}
	for range clock.Ticks(ctx, stage.CheckEvery) {
		members := u.Roster.View()
		for id, stop := range stops {
			if !concerns(members.Find(id)) {
				stop()
				delete(stops, id)
			}
		}

		for i := range members.Peers {
			if p := &members.Peers[i]; concerns(p) && stops[p.ID] == nil {
				if all, there, err := holdings.Without(p.ID); err == nil && member.Copied(all, there) {
					stops[p.ID] = u.auditLeaver(ctx, p.ID)
				}
			}
		}
	}
	return nil
}

// auditLeaver begins the audit of a member. The result ends it, and forgets it.
func (u *Upkeep) auditLeaver(ctx context.Context, id cluster.PeerID) (stop func()) {
	a := &repair.Audit{Gate: u.Gate, View: u.Store.NewestImage}
	a.Find = func(v *meta.Image, at meta.Place) ([]*repair.Release, meta.Place, bool, error) {
		held, next, done, err := v.Replicas(id, at, repair.WalkStep)
		return u.releases(id, held), next, done, err
	}
	u.audits.Store(id.String(), a)

	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) }) // it fails only when ctx ends
	return func() {
		u.audits.Delete(id.String())
		cancel()
		running.Wait()
	}
}

// releases returns the releases of a peer's copies, for which the other holders that are present must answer.
func (u *Upkeep) releases(id cluster.PeerID, held []meta.MapEntry) (list []*repair.Release) {
	members := u.Roster.View()
	going := []cluster.PeerID{id}
	for _, k := range held {
		stay := repair.Present(members, repair.Without(k.Extent.Location.Peers, going))
		list = append(list, &repair.Release{Extent: k.Extent, Going: going, Stay: stay})
	}
	return list
}

// Verified implements member.CopyVerifier.
func (u *Upkeep) Verified(id cluster.PeerID) bool {
	v := u.Verification(id.String())
	return v != nil && v.Done
}

// Verification returns the progress of this peer's audit of the member or the disk with an ID, or nil.
func (u *Upkeep) Verification(id string) *cluster.Verification {
	a, ok := u.audits.Load(id)
	if !ok {
		return nil
	}
	p := a.(*repair.Audit).Progress()
	v := &cluster.Verification{DoneBytes: p.Bytes, TotalBytes: p.Total, Done: p.Done}
	if p.Waits != nil {
		v.Problem = strings.TrimPrefix(fault.Text(p.Waits), "verify: ")
		v.Healing = errors.Is(p.Waits, fault.Busy)
	}
	return v
}
