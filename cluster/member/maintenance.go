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
func (s *MaintenanceService) MaintainPeer(ctx context.Context, ask admin.Maintenance) (admin.Maintenance, error) {
	const op = "peer maintenance"
	if ask.For < 0 || ask.For > admin.MaintenanceMax {
		return ask, fault.New(op, fault.Invalid, "%v: up to %v", ask.For, admin.MaintenanceMax)
	}

	p, err := s.Members.Roster.Find(op, ask.Peer)
	if err != nil {
		return ask, err
	}
	if err := s.Absences.setMaintenance(ctx, p, ask.For); err != nil {
		return ask, err
	}

	ask.Peer = p.Name
	if ask.For > 0 {
		until := time.Now().Add(ask.For).UTC()
		ask.Until = &until
		ask.Late = p.State == cluster.Dead
	}
	return ask, nil
}

// DrainPeer implements admin.Node.
func (s *MaintenanceService) DrainPeer(ctx context.Context, ask admin.Drain) (admin.Drain, error) {
	const op = "peer drain"
	if err := s.Members.State.Applied.CatchUp(ctx); err != nil {
		return ask, err
	}

	p, err := s.Members.Roster.Find(op, ask.Peer)
	if err != nil {
		return ask, err
	}

	ask.Peer = p.Name
	next := cluster.Draining
	if ask.Undo {
		next = cluster.Alive
	}

	members := s.Members.Roster.View()
	switch {
	case ask.Undo && p.NoStore && p.State != cluster.Draining:
		return ask, fault.Advise(fault.New("peer undrain", fault.Refused, "%s runs with --no-store", p.Name),
			"run there: dfsd config set no-store false")
	case ask.Look, p.State == next, !ask.Undo && p.Drains():
	case ask.Undo && p.State != cluster.Draining:
		return ask, fault.New("peer undrain", fault.Invalid, "%s is not being drained", p.Name)
	case !ask.Undo && p.State != cluster.Alive:
		return ask, fault.Advise(fault.New(op, fault.Refused, "%s is %s", p.Name, admin.StateText(p.State.String())),
			"dfsctl status")
	case !ask.Undo && !roster.OthersAcceptData(&members, p.ID):
		return ask, fault.Advise(fault.New(op, fault.Refused, "no other peer is there to take what %s holds", p.Name),
			"start another peer, then try again")
	case s.Levels.Level() < level.Absences:
		return ask, fault.Advise(fault.New(op, fault.Unsupported, "some peers run a dfs that cannot drain"),
			"dfsctl status")
	default:
		if err := s.Members.ProposeState(ctx, p.ID, next); err != nil {
			return ask, err
		}
		p.State = next
	}

	all, _, err := s.Holdings.EffectOfRemoval(p.ID)
	ask.TooFewPeers = all.TooFew && p.State == cluster.Draining && !p.NoStore
	if p.Drains() {
		p.State = cluster.Draining
	}
	ask.State = p.State.String()
	if p.State == cluster.Lost {
		ask.Verification = s.Members.verification(ctx, p.ID)
	}

	ask.HeldExtents = all.Held.Extents
	ask.HeldBytes = int64(all.Held.Blocks) * blockstore.Size
	ask.CopyBytes = int64(all.Less.Blocks) * blockstore.Size
	if p.State == cluster.Draining && ask.CopyBytes > 0 {
		ask.SecondsLeft = s.Copying()
	}
	return ask, err
}
