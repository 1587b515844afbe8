package member

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// MaintenanceService carries out requests that concern remaining members.
type MaintenanceService struct {
	Members  *Membership
	Absences *AbsenceTracker
	Holdings DataLocator
	Levels   level.Source
	Copying  func() *float64 // estimates the seconds that repair still needs, which empties members too
}

// MaintainPeer implements admin.Node.
func (s *MaintenanceService) MaintainPeer(ctx context.Context, req admin.Maintenance) (admin.Maintenance, error) {
	const op = "peer maintenance"
	if req.For < 0 || req.For > admin.MaintenanceMax {
		return req, fault.New(op, fault.Invalid, "%v: up to %v", req.For, admin.MaintenanceMax)
	}

	p, err := s.Members.Roster.Find(op, req.Peer)
	if err != nil {
		return req, err
	}
	if err := s.Absences.setMaintenance(ctx, p, req.For); err != nil {
		return req, err
	}

	req.Peer = p.Name
	if req.For > 0 {
		until := time.Now().Add(req.For).UTC()
		req.Until = &until
		req.Late = p.State == cluster.Dead
	}
	return req, nil
}

// DrainPeer implements admin.Node.
func (s *MaintenanceService) DrainPeer(ctx context.Context, req admin.Drain) (admin.Drain, error) {
	const op = "peer drain"
	if err := s.Members.State.Applied.CatchUp(ctx); err != nil {
		return req, err
	}

	p, err := s.Members.Roster.Find(op, req.Peer)
	if err != nil {
		return req, err
	}

	req.Peer = p.Name
	next := cluster.Draining
	if req.Undo {
		next = cluster.Alive
	}

	members := s.Members.Roster.View()
	switch {
	case req.Undo && p.NoStore && p.State != cluster.Draining:
		return req, fault.Advise(fault.New("peer undrain", fault.Refused, "%s runs with --no-store", p.Name),
			"run there: dfsd config set no-store false")
	case req.Look, p.State == next, !req.Undo && p.Drains():
	case req.Undo && p.State != cluster.Draining:
		return req, fault.New("peer undrain", fault.Invalid, "%s is not being drained", p.Name)
	case !req.Undo && p.State != cluster.Alive:
		return req, fault.Advise(fault.New(op, fault.Refused, "%s is %s", p.Name, admin.StateText(p.State.String())),
			"dfsctl status")
	case !req.Undo && !roster.OthersAcceptData(&members, p.ID):
		return req, fault.Advise(fault.New(op, fault.Refused, "no other peer is there to take what %s holds", p.Name),
			"start another peer, then try again")
	case s.Levels.Level() < level.Absences:
		return req, fault.Advise(fault.New(op, fault.Unsupported, "some peers run a dfs that cannot drain"),
			"dfsctl status")
	default:
		if err := s.Members.ProposeState(ctx, p.ID, next); err != nil {
			return req, err
		}
		p.State = next
	}

	effect, _, err := s.Holdings.EffectOfRemoval(p.ID)
	req.TooFewPeers = effect.TooFew && p.State == cluster.Draining && !p.NoStore
	if p.Drains() {
		p.State = cluster.Draining
	}
	req.State = p.State.String()
	if p.State == cluster.Lost {
		req.Verification = s.Members.verification(ctx, p.ID)
	}

	req.HeldExtents = effect.Held.Extents
	req.HeldBytes = int64(effect.Held.Blocks) * blockstore.Size
	req.CopyBytes = int64(effect.Less.Blocks) * blockstore.Size
	if p.State == cluster.Draining && req.CopyBytes > 0 {
		req.SecondsLeft = s.Copying()
	}
	return req, err
}
