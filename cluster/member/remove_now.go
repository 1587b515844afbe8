package member

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	// nowStepTimeout limits each wait of removeNow. A person who shuts a thief out must learn soon what is in the way.
	nowStepTimeout = 15 * time.Second
	undoTimeout    = 5 * time.Second // limit for taking the mark of a leaving member back
)

// removeNow ends a membership without any help from that member, and returns when the member is shut out.
func (mb *Membership) removeNow(ctx context.Context, r *pendingRemoval) (err error) {
	if err := r.checkNoLoss(); err != nil { // most refusals come here, before a mount turns read-only and a vote moves
		return sayMemberStays(r.target, err)
	}

	if err := mb.markAndRemove(ctx, r); err != nil {
		switch undoErr := mb.undoMark(ctx, r.target); {
		case undoErr == nil:
			return sayMemberStays(r.target, err)
		case !errors.Is(undoErr, fault.NotExist): // otherwise the leader or another request has removed it meanwhile
			return fault.Advise(err, "%s may still be a member, and marked as leaving; try again, or keep it: "+
				"dfsctl peer remove %[1]s --cancel", r.target.Name)
		}
	}

	r.report.Removed = true
	if err := mb.awaitShutOut(ctx, r.target); err != nil {
		return err
	}
	r.report.Tokens, err = validTokens(mb.State)
	return err
}

// sayMemberStays adds to the advice of err that the member was not shut out.
func sayMemberStays(p cluster.Peer, err error) error {
	return fault.Advise(err, "%s is still a member; %s", p.Name, cmp.Or(fault.NextStep(err), "try again"))
}

// markAndRemove marks the member as leaving, and then removes it like an absent one.
func (mb *Membership) markAndRemove(ctx context.Context, r *pendingRemoval) (err error) {
	if err := mb.releaseMember(ctx, r.target); err != nil {
		return err
	}

	if !r.req.ForceLost {
		surveyCtx, cancel := context.WithTimeout(ctx, nowStepTimeout)
		defer cancel()
		r.lastCopyRisk, err = mb.awaitSurveys(surveyCtx, r.target.ID)
		if err != nil {
			return err
		}
	}

	if err := mb.State.Applied.CatchUp(ctx); err != nil {
		return err
	}
	if err := mb.assessRemoval(r); err != nil {
		return err
	}
	return mb.removeUndrained(ctx, r)
}

// undoMark gives a member the state that it has in former, also if ctx has ended. Otherwise the leader would remove it
// at some later time, although the command has failed.
func (mb *Membership) undoMark(ctx context.Context, former cluster.Peer) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	return mb.ProposeState(ctx, former.ID, former.State)
}

// releaseMember marks a member as leaving. It returns when the log names all blocks that were placed there, and the
// member's vote has moved. It does not wait for the member's report.
func (mb *Membership) releaseMember(ctx context.Context, target cluster.Peer) error {
	markedAt := time.Now()
	for marks := 0; ; {
		m, isMember, err := mb.LookupMember(target.ID)
		if err != nil || !isMember {
			return err
		}

		// A failed leave takes the mark back, and then the wait begins again. Doing so more often gains no time.
		if m.State != cluster.Lost {
			if err := mb.ProposeState(ctx, target.ID, cluster.Lost); err != nil {
				return err
			}
			marks++
			if marks <= 2 {
				markedAt = time.Now()
			}
		}

		switch waited := time.Since(markedAt); {
		case waited >= leaveDelayMin && !mb.mustMoveVote(target.ID):
			return nil
		case waited >= nowStepTimeout:
			return fault.Advise(fault.New("peer remove", fault.Refused, "no other peer could take over its vote"),
				"start the admins that dfsctl status shows as away, or add one; then try again")
		case !clock.Sleep(ctx, stage.CheckInterval):
			return fault.New("peer remove", fault.KindOfContext(ctx), "stopped early")
		}
	}
}

// mustMoveVote reports whether the majority may depend on a member. It does not depend on one that nobody hears: that
// one is removed with its vote, as without --now.
func (mb *Membership) mustMoveVote(id cluster.PeerID) bool {
	status := mb.State.Group.Status()
	if status.Joint || status.Leader == id {
		return true
	}

	members := mb.Roster.View()
	p := members.Find(id)
	isHeard := p != nil && (p.Seen != cluster.Dead || roster.IsResponsive(mb.Net, id))
	return isHeard && slices.Contains(status.Voters, id)
}

// awaitShutOut returns when this peer refuses a removed member's connections, and new data gets a key that the member
// lacks. The other peers cut their links at the same time after they have applied the removal.
func (mb *Membership) awaitShutOut(ctx context.Context, removed cluster.Peer) error {
	ctx, cancel := context.WithTimeout(ctx, nowStepTimeout)
	defer cancel()
	for {
		var dueKey uint32
		err := mb.State.ReadFacts(func(v state.View) (err error) {
			dueKey, err = v.NextDataKey()
			return err
		})
		if err == nil && dueKey == 0 && !mb.Roster.IsMember(removed.ID) {
			return nil
		}

		if !clock.Sleep(ctx, stage.CheckInterval) {
			return fault.Advise(fault.New("peer remove", fault.KindOfContext(ctx),
				"%s is removed, but may still have a connection or the newest key", removed.Name),
				"dfsctl status; dfsctl token list")
		}
	}
}
