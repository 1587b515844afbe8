package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"time"

	"dfs/blockstore/segment"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

// peerStartupAnnouncer announces this daemon to the cluster, and creates the cluster first if this peer is to.
type peerStartupAnnouncer struct {
	cfg          Config
	id           *identity.Identity
	ca           *identity.CA // see Node
	log          *slog.Logger
	data         *datadir.Dir
	store        *drive.MetaStore
	roster       *roster.Roster
	ownAddrs     *roster.OwnAddresses
	membership   *member.Membership
	blockStoreID segment.StoreIdentity
	mounted      *drive.Mount
}

func (n *Node) newAnnouncer() *peerStartupAnnouncer {
	return &peerStartupAnnouncer{
		cfg:          n.cfg,
		id:           n.id,
		ca:           n.ca,
		log:          n.log,
		data:         n.data,
		store:        n.store,
		roster:       n.roster,
		ownAddrs:     n.ownAddrs,
		membership:   n.Membership,
		blockStoreID: n.upkeep.Blocks.Identity(),
		mounted:      n.mounted,
	}
}

// arrive opens this daemon's session, and creates the cluster if this peer is to. It works at every format level.
func (a *peerStartupAnnouncer) arrive(ctx context.Context) error {
	if a.data.Departure() == datadir.Dismissed { // this start asks the members again
		a.data.SetDeparture(datadir.Requested)
	}
	if err := a.openSession(ctx); err != nil {
		return err
	}

	a.roster.CaughtUp()
	a.membership.ForgetCanceledLeave()
	if a.ca != nil {
		if err := a.createCluster(ctx); err != nil {
			return err
		}
	}

	if _, ok := a.roster.Member(a.id.ID()); !ok {
		return a.membership.RemovedError()
	}
	return nil
}

// announceSettings logs the addresses and settings of this peer that have changed.
func (a *peerStartupAnnouncer) announceSettings(ctx context.Context) error {
	self, ok := a.roster.Member(a.id.ID())
	if !ok {
		return a.membership.RemovedError()
	}

	// A far peer must start also when the near ones have changed, or are lost.
	if a.cfg.CopyLater > 0 && (self.CopyLater == 0 || self.Zone != a.cfg.Zone) {
		if err := member.CheckCopyLater(a.roster, a.cfg.Zone); err != nil {
			return err
		}
	}

	addrs := a.ownAddrs.Addrs()
	set := state.SetMember{
		ID:        self.ID,
		Addr:      addrs[0],
		Others:    addrs[1:],
		Capacity:  a.cfg.Capacity,
		Zone:      a.cfg.Zone,
		Host:      a.cfg.Machine.ID,
		Name:      a.cfg.Name,
		NoStore:   a.cfg.NoStore,
		CopyLater: a.cfg.CopyLater,
		Vote:      a.cfg.Vote,
	}

	for _, field := range []struct {
		bit     uint32
		changed bool
	}{
		{state.SetAddr, set.Addr != self.Addr || !slices.Equal(set.Others, self.Others)},
		{state.SetCapacity, set.Capacity != self.Capacity},
		{state.SetNoStore, set.NoStore != self.NoStore},
		{state.SetCopyLater, set.CopyLater != self.CopyLater},
		{state.SetVote, set.Vote != self.Vote},
		{state.SetZone, set.Zone != self.Zone},
		{state.SetHost, set.Host != self.Host},
		{state.SetName, set.Name != "" && set.Name != self.Name},
	} {
		if field.changed {
			set.Mask |= field.bit
		}
	}
	if set.Mask == 0 {
		return nil
	}
	return a.proposeUntilLogged(ctx, set)
}

// announceProcessor records whether this machine lacks instructions for AES, so that writers know it also while the
// machine is off.
func (a *peerStartupAnnouncer) announceProcessor(ctx context.Context) error {
	const retryDelay = 10 * time.Second
	set := state.SetMember{ID: a.id.ID(), Mask: state.SetNoAES, NoAES: a.cfg.Machine.NoAES}
	for {
		if m, ok := a.roster.Member(set.ID); !ok || m.NoAES == set.NoAES {
			return nil
		}
		attemptCtx, cancel := context.WithTimeout(ctx, retryDelay)
		_, _ = a.store.Propose(attemptCtx, set) // the roster shows the result
		cancel()
		if !clock.Sleep(ctx, retryDelay) {
			return nil
		}
	}
}

// proposeUntilLogged proposes a fact until it is in the log or ctx ends.
func (a *peerStartupAnnouncer) proposeUntilLogged(ctx context.Context, f state.ClusterFactOp) error {
	return a.retryOnTimeout(ctx, func(ctx context.Context) error {
		_, err := a.store.Propose(ctx, f)
		return err
	})
}

// retryOnTimeout repeats a request to the cluster while it times out.
func (a *peerStartupAnnouncer) retryOnTimeout(ctx context.Context, request func(context.Context) error) error {
	for {
		a.membership.DialAll() // a peer without a vote calls nobody by itself
		attemptCtx, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := request(attemptCtx)
		cancel()
		if errors.Is(err, fault.Refused) { // by the log, which a call can still reach for a moment after the removal
			return a.membership.RemovedError()
		}
		if err == nil || ctx.Err() != nil || !errors.Is(err, fault.Timeout) {
			return err
		}

		if refusers := a.membership.Refusers(); len(refusers) > 0 {
			if a.data.Departure() == datadir.Requested {
				a.data.SetDeparture(datadir.Dismissed)
			}
			return fault.Advise(fault.New("start", fault.Refused, "%s",
				member.RefusedText(refusers, a.id.Name, time.Now())),
				"compare date -u here and there, set what is wrong and start again; if they agree: %s",
				a.data.RejoinKeepingAdvice())
		}

		log := a.log
		if next := a.membership.AddressAdvice(); next != "" {
			log = log.With("next", next)
		}
		log.Warn("waiting for the cluster", "why", a.membership.ExplainNoQuorum(a.roster.View()), "err", err)
	}
}

// createCluster logs the cluster's first facts. The identity is saved only after that: a peer that dies before has
// created nothing.
func (a *peerStartupAnnouncer) createCluster(ctx context.Context) error {
	genesis := state.Genesis{
		ClusterID:  a.id.Cluster,
		Name:       a.id.Name,
		CACert:     a.id.CA(),
		WrappedKey: identity.WrapKey(a.id.Secret, a.id.Cluster, a.ca.Key()),
		Time:       time.Now().UnixNano(),
	}
	genesis.First.ID = a.id.ID()
	genesis.First.Key = a.id.PublicKey()
	genesis.First.Name = a.cfg.name()
	genesis.First.Addr = a.ownAddrs.First()
	genesis.First.Zone = a.cfg.Zone
	genesis.First.Host = a.cfg.Machine.ID
	genesis.First.Capacity = a.cfg.Capacity
	if err := a.proposeUntilLogged(ctx, genesis); err != nil {
		return err
	}

	if !a.cfg.BeginOld {
		if err := a.setLevelAndKey(ctx); err != nil {
			return err
		}
	}

	root := meta.FormatDrive{
		Mode: 0o755,
		UID:  a.cfg.IDs.Users.Drive(uint32(max(os.Getuid(), 0))),
		GID:  a.cfg.IDs.Groups.Drive(uint32(max(os.Getgid(), 0))),
		Time: meta.Time(time.Now().UnixNano()),
	}
	if _, err := a.store.Apply(ctx, root); err != nil {
		return err
	}
	if err := a.store.BeginTrash(ctx, a.cfg.Trash); err != nil {
		return err
	}

	if a.cfg.Copies > 0 {
		set := meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout, Time: root.Time}
		set.Layout.Copies = uint8(a.cfg.Copies)
		if _, err := a.store.Apply(ctx, set); err != nil {
			return err
		}
	}

	if err := a.data.Identity().Save(a.id); err != nil {
		return err
	}
	return a.data.MarkParts(a.blockStoreID)
}

// setLevelAndKey gives a new cluster the newest format level, and its first data key.
func (a *peerStartupAnnouncer) setLevelAndKey(ctx context.Context) error {
	if err := a.proposeUntilLogged(ctx, state.RaiseFormatLevel{Level: level.Newest}); err != nil {
		return err
	}
	var firstKey state.ClusterFactOp
	if err := a.store.ReadFacts(func(v state.View) (err error) {
		firstKey, err = member.NewDataKey(a.id, v)
		return err
	}); err != nil {
		return err
	}
	return a.proposeUntilLogged(ctx, firstKey)
}

// openSession opens the first session. It ends the session of the previous daemon, which may have been killed while the
// clock was ahead.
func (a *peerStartupAnnouncer) openSession(ctx context.Context) error {
	session := a.store.Session
	for {
		sessions, err := a.store.Sessions()
		if err != nil && !errors.Is(err, statelog.ErrFetching) {
			return err
		}

		session.Number = max(session.Number, uint64(time.Now().UnixNano()))
		for _, s := range sessions {
			if s.Peer == a.id.ID() {
				session.Number = max(session.Number, s.Incarnation+1)
			}
		}

		err = a.retryOnTimeout(ctx, func(ctx context.Context) (err error) {
			open := state.OpenSession{Peer: a.id.ID(), Incarnation: session.Number}
			open.Inherits, err = a.mounted.InheritsLocks(ctx)
			if err == nil {
				_, err = a.store.Propose(ctx, open)
			}
			return err
		})
		if !errors.Is(err, fault.Stale) || ctx.Err() != nil {
			return err
		}
		clock.Sleep(ctx, statelog.SessionPoll) // until this replica knows the newer session
	}
}
