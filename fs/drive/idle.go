package drive

import (
	"context"
	"os"
	"runtime"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
)

const (
	giveUpTimeout  = time.Minute     // time limit for ending all delegations before a rest
	catchUpTimeout = 2 * time.Second // a resting peer that cannot catch up in this time counts as without a lease

	// An open file above this size keeps its mount from going idle, which would drop its pages. A program may be using
	// them without any request, as with a mapped model. A lease costs a laptop or an off-site peer more than the pages.
	largeFileBytes = 64 << 20
)

// IdlePolicy implements raft.IdlePolicy.
type IdlePolicy struct {
	Levels level.FormatLevelSource
	After  time.Duration            // see coherence.Options.RestAfter
	May    func() (may, eager bool) // see Standby
}

var _ raft.IdlePolicy = IdlePolicy{}

// Batches implements raft.IdlePolicy. Below the floor, an old leader may read the report that asks for them.
func (p IdlePolicy) Batches() bool { return p.Levels.Level() >= level.Safety }

// Urgent implements raft.IdlePolicy. Only changes of files can wait: members, roles, keys and tasks concern every peer.
func (IdlePolicy) Urgent(body []byte) bool { return len(body) == 0 || body[0] != state.TagMeta }

// Unmounted implements raft.IdlePolicy.
func (p IdlePolicy) Unmounted() time.Duration { return p.After }

// Standby implements raft.IdlePolicy.
func (p IdlePolicy) Standby() (may, eager bool) { return p.May() }

// StandbyAfter implements raft.IdlePolicy. A standby's beginning and end cost some messages, so a peer that is polled
// several times a minute does without.
func (IdlePolicy) StandbyAfter() time.Duration { return 20 * time.Second }

// prepareIdle implements coherence.Options.Unused. The mount ends its delegations itself. If the leader ended them, the
// mount could wake just before that, and answer changes under a delegation that is about to end.
func (d *Mount) prepareIdle(ctx context.Context) bool {
	if d.FS == nil || !d.Started.Load() || !d.FS.IsUnused() {
		return false
	}
	if runtime.GOOS != "linux" && len(d.FS.OpenInodes()) > 0 { // programs may watch open directories for changes
		return false
	}
	if d.FS.HasOpenFileOver(largeFileBytes) && !d.Config.OffSite && !hasBattery(os.DirFS(powerSupplies)) {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, giveUpTimeout)
	defer cancel()
	d.FS.FlushAll(ctx)
	if d.Delegations.GiveUpAll(ctx) {
		return true
	}

	for _, ino := range d.FS.TrackedFiles() { // only a recall ends their delegations
		if d.FS.AnswerRecall(ctx, ino) != nil {
			return false
		}
	}
	return d.Delegations.GiveUpAll(ctx)
}

// Attend makes this peer's state as new as that of a mount in use, until end is called. It takes no lease.
func (d *Mount) Attend(ctx context.Context) (end func()) {
	return d.Store.Group.FollowPromptly(func() error {
		timeoutCtx, cancel := context.WithTimeout(ctx, d.Store.Applied.Stretch(catchUpTimeout))
		defer cancel()
		if err := d.Store.Applied.CatchUp(timeoutCtx); ctx.Err() == nil {
			return err
		}
		return nil // the caller has gone, which says nothing about the cluster
	})
}

// watchIdle wakes a resting mount when another mount has removed the last name of one of its open files.
func (d *Mount) watchIdle() {
	if d.Driver.IsIdle() && !d.FS.IsUnused() {
		d.Driver.MarkUsed()
	}
}

// watchWaking keeps the requests of a waking mount from failing while it applies a long backlog. No change has waited
// for the mount, so a slow machine may be far behind.
func (d *Mount) watchWaking() {
	if !d.Driver.IsWaking() {
		return
	}
	if st := d.Store.Group.Status(); st.CatchUp.Active && st.Applied > d.catchUpIndex {
		d.catchUpIndex = st.Applied
		d.Driver.CatchingUp()
	}
}
