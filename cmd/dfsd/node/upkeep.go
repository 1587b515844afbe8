package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/kv/badger"
	"dfs/blockstore/pool"
	"dfs/blockstore/segment"
	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/checkpoint"
	"dfs/cluster/clock"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/statelog"
	"dfs/fs/drive"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/peer"
)

// disownAgain is the pause between attempts to give up replicas that a stopped block store had not synced.
const disownAgain = 5 * time.Second

// upkeep maintains this peer's own block store. It syncs new data, deletes freed blocks, scrubs, repairs bad replicas,
// and tells other peers what the store has.
type upkeep struct {
	id      *identity.Identity
	data    *datadir.Dir
	log     *slog.Logger
	events  *events.List
	started *atomic.Bool          // this peer serves
	quit    func(error)           // ends the daemon
	checked func(context.Context) // called whenever the store is known to have all data that the state expects

	kv          *badger.Store // returns the newest replicated state
	checkpoints *checkpoint.Keeper
	store       *drive.Store
	reached     *statelog.Applied
	roster      *roster.Roster
	net         *peer.Net

	blocks   *segment.Store
	pool     *pool.Pool
	claims   *repair.Claims
	dropper  repair.Dropper
	sweeper  repair.Sweeper
	healer   *repair.Healer
	scrubber *repair.Scrubber
	purger   *purger
	tellers  *badReplicaReports

	synced   atomic.Uint64 // all data stored for commits up to this index is on disk
	dropped  atomic.Uint64 // all blocks freed up to this index are deleted
	onlyHere atomic.Bool   // the block store has stopped, and no other peer has some of its unsynced extents
	looked   bool          // used only by run: a stopped block store is being read completely
}

// start runs the upkeep as a part of s.
func (u *upkeep) start(s *stage.Stage) {
	s.Run("own replicas", u.run)
	s.Run("sweep", u.sweep)
	s.Run("plain remains", u.purger.run)
	s.Run("checkpoints", u.checkpoints.Run)
	s.Run("healer", u.healer.Run)
	s.Run("scrub", u.scrubber.Run)
	s.Run("word of bad replicas", u.tell)
}

// run syncs, checks and drops until ctx ends.
func (u *upkeep) run(ctx context.Context) error {
	verified := false     // the store was checked for extents that were unsynced when this peer last stopped
	var syncing time.Time // time of the next attempt
	present := 0          // number of peers that answered at the last tick

	if u.blocks.Unread() > 0 { // the lost records may name any extent
		u.claims.Reset()
	}
	tick := clock.NewTicker(stage.CheckEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if !verified {
			verified = u.verify(ctx)
		}
		_, there := roster.Others(new(u.roster.View()), u.id.ID())
		if len(there) > present {
			u.healer.Retry()
		}
		present = len(there)
		at := u.reached.Index()
		if verified && u.lookAtClaims(ctx) {
			u.checked(ctx)
			if time.Now().After(syncing) && !u.syncOwn(ctx, at) {
				syncing = time.Now().Add(disownAgain)
			}
		}
		if u.blocks.Failed() != nil {
			u.scrubStoppedStore()
		} else if done, err := u.dropper.Pass(ctx, u.store.Releases.Prefix()); err == nil {
			u.dropped.Store(done)
		} else if !errors.Is(err, statelog.ErrFetching) {
			u.log.Warn("cannot delete freed blocks", "err", err)
		}
	}
}

// verify finds the extents that a power cut has taken from the store. It reports whether it is done.
func (u *upkeep) verify(ctx context.Context) bool {
	if !u.started.Load() { // the state is not up to date yet
		return false
	}
	v := repair.Verifier{Self: u.id.ID(), View: u.store.NewestImage, Store: u.blocks, Propose: u.store.Apply,
		Damaged: u.damaged}
	lost, damaged, err := v.Run(ctx)
	if lost+damaged > 0 {
		u.log.Warn("extents that were not synced are gone", "copied again from others", lost, "damaged", damaged)
	}
	if err != nil && ctx.Err() == nil {
		u.log.Warn("cannot check for extents lost before they were synced", "err", err)
	}
	return err == nil
}

// damaged passes an extent without any known replica to the healer, which finds its file and tries again from time to
// time.
func (u *upkeep) damaged(k meta.MapEntry) { u.healer.Missing(k) }

// surveySlice is the time that the survey after a start takes of each tick.
const surveySlice = 100 * time.Millisecond

// surveyBriefly begins the survey before this peer serves. A small store is then never reported as unchecked.
func (u *upkeep) surveyBriefly(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	u.lookAtClaims(ctx)
}

// lookAtClaims checks that the store has the extents that new commits name, and continues the survey. It reports
// whether all new ones were checked.
func (u *upkeep) lookAtClaims(ctx context.Context) (done bool) {
	lost, err := 0, error(nil)
	for end := time.Now().Add(surveySlice); u.healer.HasRoom(); {
		var n int
		n, done, err = u.claims.Look(ctx)
		if lost += n; err != nil || !u.claims.Surveying() || time.Now().After(end) {
			break
		}
	}
	if lost > 0 {
		u.log.Warn("the block store lacks extents; they are copied again from other peers", "extents", lost)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, statelog.ErrFetching) {
		u.log.Warn("cannot check new commits against the block store", "err", err)
	}
	return done
}

// syncOwn syncs the extents that were stored for commits up to the given index, if a commit is not known to be on disk.
// It returns false if the block store has stopped and no other peer has some unsynced extents.
func (u *upkeep) syncOwn(ctx context.Context, at uint64) bool {
	v := u.store.Image(0)
	_, waiting, err := v.UnsyncedCommits()
	missed, missedErr := v.Missed(u.id.ID(), 0, 1)
	v.Close()
	if err != nil || missedErr != nil || !waiting && len(missed) == 0 || at == u.synced.Load() {
		return true
	}
	if err := u.blocks.Sync(ctx); err != nil && (u.blocks.Failed() == nil || !u.dropUnsyncedReplicas(ctx)) {
		return false // or until this peer ends, which does not change the disk
	}
	u.synced.Store(at)
	return true
}

// onDisk is a stopped store without its unsynced extents, which must not be relied on.
type onDisk struct{ *segment.Store }

// Live returns the blocks that are on disk, or none if the index can no longer be read.
func (s onDisk) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	live, err := s.Safe(ctx, id)
	if err != nil {
		return nil, ctx.Err()
	}
	return live, nil
}

// dropUnsyncedReplicas is used when this peer's block store has stopped. It removes the peer from the layouts of its
// unsynced extents, if live peers have them too. Other unsynced extents can still be read here, and are lost when the
// machine stops. It reports whether no unsynced extent is left.
func (u *upkeep) dropUnsyncedReplicas(ctx context.Context) bool {
	v := repair.Verifier{Self: u.id.ID(), View: u.store.NewestImage, Store: onDisk{u.blocks}, Propose: u.store.Apply,
		Elsewhere: elsewhere(u.roster.View(), u.holds)}
	others, alone, err := v.Run(ctx)
	if others > 0 || alone > 0 && !u.onlyHere.Swap(true) {
		u.log.Error("the block store has stopped; other peers have its unsynced extents", "extents", others,
			"only here", alone)
	}
	return err == nil && alone == 0
}

// elsewhere returns a function that reports whether another live peer confirms that it has the whole extent. The layout
// alone is not enough, because it may name peers that are off or gone. A peer that does not answer is not asked again.
func elsewhere(view cluster.View,
	ask func(context.Context, cluster.PeerID, examine) (*examined, error)) func(context.Context, extent.Extent) bool {
	there := map[cluster.PeerID]bool{}
	for _, p := range view.Peers {
		there[p.ID] = p.ID != view.Self && p.Seen == cluster.Alive
	}
	return func(ctx context.Context, e extent.Extent) bool {
		return slices.ContainsFunc(e.Holders(), func(id cluster.PeerID) bool {
			if !there[id] {
				return false
			}
			has, err := ask(ctx, id, examine{Extent: e.Span.Extent, Quick: true})
			there[id] = err == nil
			return err == nil && has.Live.Covers(blockset.Run{First: e.Span.First, End: e.Span.First + e.Span.Count})
		})
	}
}

// scrubStoppedStore scrubs a stopped block store once. Extents that its disk no longer returns are copied again from
// others.
func (u *upkeep) scrubStoppedStore() {
	if u.looked {
		return
	}
	u.looked = true
	if _, err := u.scrubHere(admin.ScrubStart); err != nil {
		u.log.Error("cannot scrub the stopped block store", "err", err)
	}
}
