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
	Levels   level.FormatLevelSource
	Copying  func() *float64 // estimates the seconds that repair still needs, which empties members too
}

// MaintainPeer implements admin.DrainHandler.
func (s *MaintenanceService) MaintainPeer(ctx context.Context, req admin.Maintenance) (admin.Maintenance, error) {
	const op = "peer maintenance"
	if req.For < 0 || req.For > admin.MaintenanceMax {
		return req, fault.New(op, fault.Invalid, "%v: up to %v", req.For, admin.MaintenanceMax)
	}

	target, err := s.Members.Roster.Find(op, req.Peer)
	if err != nil {
		return req, err
	}
	if err := s.Absences.setMaintenance(ctx, target, req.For); err != nil {
		return req, err
	}

	req.Peer = target.Name
	if req.For > 0 {
		until := time.Now().Add(req.For).UTC()
		req.Until = &until
		req.Late = target.State == cluster.Dead
	}
	return req, nil
}

// DrainPeer implements admin.DrainHandler.
func (s *MaintenanceService) DrainPeer(ctx context.Context, req admin.Drain) (admin.Drain, error) {
	const op = "peer drain"
	if err := s.Members.State.Applied.CatchUp(ctx); err != nil {
		return req, err
	}

	target, err := s.Members.Roster.Find(op, req.Peer)
	if err != nil {
		return req, err
	}

	req.Peer = target.Name
	nextState := cluster.Draining
	if req.Undo {
		nextState = cluster.Alive
	}

	members := s.Members.Roster.View()
	switch {
	case req.Undo && target.NoStore && target.State != cluster.Draining:
		return req, fault.Advise(fault.New("peer undrain", fault.Refused, "%s runs with --no-store", target.Name),
			"run there: dfsd config set no-store false")
	case req.Look, target.State == nextState, !req.Undo && target.Drains():
	case req.Undo && target.State != cluster.Draining:
		return req, fault.New("peer undrain", fault.Invalid, "%s is not being drained", target.Name)
	case !req.Undo && target.State != cluster.Alive:
		return req,
			fault.Advise(fault.New(op, fault.Refused, "%s is %s", target.Name, admin.StateText(target.State.String())),
				"dfsctl status")
	case !req.Undo && !roster.OthersAcceptData(&members, target.ID):
		return req,
			fault.Advise(fault.New(op, fault.Refused, "no other peer is there to take what %s holds", target.Name),
				"start another peer, then try again")
	case s.Levels.Level() < level.Absences: // a peer that waits for the floor takes this request, too
		return req, fault.Advise(fault.New(op, fault.Unsupported, "some peers run a dfs that cannot drain"),
			"dfsctl status")
	default:
		if err := s.Members.ProposeState(ctx, target.ID, nextState); err != nil {
			return req, err
		}
		target.State = nextState
	}

	effect, _, err := s.Holdings.EffectOfRemoval(target.ID)
	req.TooFewPeers = effect.TooFew && target.State == cluster.Draining && !target.NoStore
	if target.Drains() {
		target.State = cluster.Draining
	}
	req.State = target.State.String()
	if target.State == cluster.Lost {
		req.Verification = s.Members.verification(ctx, target.ID)
	}

	req.HeldExtents = effect.Held.Extents
	req.HeldBytes = int64(effect.Held.Blocks) * blockstore.Size
	req.CopyBytes = int64(effect.Less.Blocks) * blockstore.Size
	if target.State == cluster.Draining && req.CopyBytes > 0 {
		req.SecondsLeft = s.Copying()
	}
	return req, err
}
