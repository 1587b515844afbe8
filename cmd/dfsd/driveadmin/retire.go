package driveadmin

import (
	"context"
	"errors"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	taskPollInterval = 500 * time.Millisecond
	undrainTimeout   = 5 * time.Second
)

// TaskHost is the part of the control plane that a RetirementService needs.
type TaskHost interface {
	// SparedTasks returns the tasks that run on a peer and that a drain lets finish.
	SparedTasks(peer string) ([]admin.SparedTask, error)
	// DrainTasks treats this peer's tasks as a drain does, until undo is called.
	DrainTasks() (undo func())
}

// RetirementService adds a member's tasks and backups to its drain and removal. Package member handles only its data
// and its vote.
//
// A member's mount turns read-only when its removal begins, so the wait for tasks comes first. The member is drained
// before the first look at its tasks, because it could otherwise start one right after that look. A peer that leaves
// drains only its own sidecar, because only an admin may change the state of a member.
type RetirementService struct {
	Members     *member.Membership
	Maintenance *member.MaintenanceService
	Status      *ClusterStatusReporter
	Backups     *backups.PlanRegistry
	Tasks       TaskHost
}

// PeerInfo implements admin.MemberHandler.
func (s *RetirementService) PeerInfo(ctx context.Context, peer string) (admin.PeerInfo, error) {
	info, err := s.Status.PeerInfo(ctx, peer)
	if err != nil {
		return info, err
	}

	info.SparedTasks, err = s.Tasks.SparedTasks(info.Name)
	if admin.CallerOf(ctx).IsOrdinary() { // the programs may be those of other users
		for i := range info.SparedTasks {
			info.SparedTasks[i].Name = ""
		}
	}
	return info, err
}

// DrainPeer implements admin.DrainHandler.
func (s *RetirementService) DrainPeer(ctx context.Context, req admin.Drain) (admin.Drain, error) {
	drain, err := s.Maintenance.DrainPeer(ctx, req)
	if err != nil {
		return drain, err
	}

	// A peer with --no-store gives its data away without being marked, but it would go on taking tasks.
	target, err := s.Members.Roster.Find("peer drain", req.Peer)
	if err == nil && !req.Look && !req.Undo && target.NoStore && target.State == cluster.Alive {
		err = s.Members.ProposeState(ctx, target.ID, cluster.Draining)
	}
	if err != nil {
		return drain, err
	}

	drain.SparedTasks, err = s.Tasks.SparedTasks(drain.Peer)
	return drain, err
}

// Leave implements admin.MemberHandler.
func (s *RetirementService) Leave(ctx context.Context) error {
	members := s.Members.Roster.View()
	self := members.Find(s.Members.ID.ID())
	if self == nil || self.State == cluster.Lost || !roster.OthersAcceptData(&members, self.ID) {
		return s.Members.Leave(ctx) // it is too late to wait, or the request is refused
	}

	undo := s.Tasks.DrainTasks()
	defer undo()
	if err := s.awaitTasks(ctx, *self, false); err != nil {
		return err
	}
	return s.Members.Leave(ctx)
}

// RemovePeer implements admin.MemberHandler.
func (s *RetirementService) RemovePeer(ctx context.Context, req admin.RemoveAsk) (admin.Removal, error) {
	if req.Cancel {
		return s.Members.RemovePeer(ctx, req)
	}
	if err := s.Members.State.Applied.CatchUp(ctx); err != nil {
		return admin.Removal{}, err
	}
	target, err := s.Members.Roster.Find("peer remove", req.Peer)
	if err != nil {
		return admin.Removal{}, err
	}

	var removal admin.Removal
	isAtFloor := s.Members.State.Machine.Level() >= level.Floor // below it, an orderly removal is refused
	if isAtFloor && waitsForTasks(req, target, s.Members.ID.ID()) {
		removal, err = s.removeAfterTasks(ctx, req, target)
	} else {
		removal, err = s.removeWithoutWait(ctx, req, target)
	}
	removal.Backups = s.Backups.BackupsOf(target.ID)
	return removal, err
}

// waitsForTasks reports whether req begins the orderly removal of another member that is online.
func waitsForTasks(req admin.RemoveAsk, target cluster.Peer, self cluster.PeerID) bool {
	return req.Yes && !req.Now && !req.DryRun && target.ID != self &&
		target.Seen != cluster.Dead && target.State != cluster.Lost
}

// removeWithoutWait passes req on, and adds the member's spared tasks to the answer.
func (s *RetirementService) removeWithoutWait(
	ctx context.Context, req admin.RemoveAsk, target cluster.Peer,
) (admin.Removal, error) {
	spared, err := s.Tasks.SparedTasks(target.Name)
	if err != nil {
		return admin.Removal{}, err
	}

	removal, err := s.Members.RemovePeer(ctx, req)
	removal.SparedTasks = spared
	return removal, err
}

// removeAfterTasks drains a member until its spared tasks have ended, and then removes it. A failure ends that drain.
func (s *RetirementService) removeAfterTasks(
	ctx context.Context, req admin.RemoveAsk, target cluster.Peer,
) (removal admin.Removal, err error) {
	if target.State == cluster.Alive {
		defer func() {
			if err != nil {
				err = s.undrainAfter(ctx, target.ID, err)
			}
		}()
		if err := s.Members.ProposeState(ctx, target.ID, cluster.Draining); err != nil {
			return removal, err
		}
	}

	isDrained := target.State == cluster.Alive || target.State == cluster.Draining
	if err := s.awaitTasks(ctx, target, isDrained); err != nil {
		return removal, err
	}

	req.Peer = target.ID.String() // another machine may have the name by now
	removal, err = s.Members.RemovePeer(ctx, req)
	removal.State = roster.StateOf(target).String()
	return removal, err
}

// undrainAfter ends the drain of a member whose removal has failed with cause, also if ctx has ended.
func (s *RetirementService) undrainAfter(ctx context.Context, id cluster.PeerID, cause error) error {
	m, isMember, _ := s.Members.LookupMember(id)
	if !isMember || m.State != cluster.Draining {
		return cause
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undrainTimeout)
	defer cancel()
	if err := s.Members.ProposeState(ctx, id, cluster.Alive); err != nil {
		return fault.Advise(errors.Join(cause, err), "dfsctl peer undrain %s", m.Name)
	}
	return cause
}

// awaitTasks returns when a member runs no spared tasks. If isDrained is true, the end of the drain cancels the wait.
func (s *RetirementService) awaitTasks(ctx context.Context, target cluster.Peer, isDrained bool) error {
	for {
		spared, err := s.Tasks.SparedTasks(target.Name)
		if err != nil || len(spared) == 0 {
			return err
		}
		if m, isMember, _ := s.Members.LookupMember(target.ID); isDrained && isMember && m.State == cluster.Alive {
			return fault.New("leave", fault.Conflict, "the removal of %s was canceled", target.Name)
		}

		if !clock.Sleep(ctx, taskPollInterval) {
			return fault.Advise(fault.New("leave", fault.Refused, "%s", admin.StillRunsText(target.Name, spared)),
				"try again when they have ended; dfsctl task cancel ID ends one")
		}
	}
}
