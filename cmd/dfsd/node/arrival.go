package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"time"

	"dfs/blockstore/segment"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// arrival announces this daemon to the cluster, and creates the cluster first if this peer is to.
type arrival struct {
	cfg        Config
	id         *identity.Identity
	ca         *identity.CA // see Node
	log        *slog.Logger
	data       *directory
	store      *store
	roster     *roster
	location   *location
	membership *membership
	blocks     segment.Identity
}

func (n *Node) arrival() *arrival {
	return &arrival{cfg: n.cfg, id: n.id, ca: n.ca, log: n.log, data: n.data, store: n.store, roster: n.roster,
		location: n.location, membership: n.membership, blocks: n.upkeep.blocks.Identity()}
}

// begin announces this incarnation to the cluster, and creates the cluster first if this peer is to.
func (a *arrival) begin(ctx context.Context) error {
	if err := a.openSession(ctx); err != nil {
		return err
	}
	if a.ca != nil {
		if err := a.create(ctx); err != nil {
			return err
		}
	}
	m, ok := a.roster.member(a.id.ID())
	if !ok {
		return a.membership.removed()
	}
	addrs := a.location.addrs()
	set := state.SetMember{ID: m.ID, Addr: addrs[0], Capacity: a.cfg.Capacity, Zone: a.cfg.Zone, Host: hostID(),
		Name: a.cfg.Name}
	if a.store.machine.Level() >= level.Addresses {
		set.Others = addrs[1:]
	}
	for _, f := range []struct {
		bit     uint32
		changed bool
	}{
		{state.SetAddr, set.Addr != m.Addr || !slices.Equal(set.Others, m.Others)},
		{state.SetCapacity, set.Capacity != m.Capacity},
		{state.SetZone, set.Zone != m.Zone},
		{state.SetHost, set.Host != m.Host},
		{state.SetName, set.Name != "" && set.Name != m.Name},
	} {
		if f.changed {
			set.Mask |= f.bit
		}
	}
	if set.Mask == 0 {
		return nil
	}
	return a.proposeUntilLogged(ctx, set)
}

// proposeUntilLogged proposes a fact until it is in the log or ctx ends.
func (a *arrival) proposeUntilLogged(ctx context.Context, f state.Fact) error {
	for {
		a.membership.callAll() // a peer without a vote calls nobody by itself
		try, cancel := context.WithTimeout(ctx, 10*time.Second)
		_, err := a.store.propose(try, f)
		cancel()
		if errors.Is(err, fault.Refused) { // by the log, which a call can still reach for a moment after the removal
			return a.membership.removed()
		}
		if err == nil || ctx.Err() != nil || !errors.Is(err, fault.Timeout) {
			return err
		}
		if who := a.membership.refusers(); len(who) > 0 {
			return fault.Advise(fault.New("start", fault.Refused, "%s", refusedText(who, a.id.Name, time.Now())),
				"compare date -u here and there, set what is wrong and start again; if they agree: %s",
				a.data.startOver())
		}
		a.log.Warn("waiting for the cluster", "why", a.membership.outOfReach(a.roster.view()), "err", err)
	}
}

// create logs the cluster's first facts. The identity is saved only after that: a peer that dies before has created
// nothing.
func (a *arrival) create(ctx context.Context) error {
	genesis := state.Genesis{
		ClusterID:  a.id.Cluster,
		Name:       a.id.Name,
		CACert:     a.id.CA(),
		WrappedKey: identity.WrapKey(a.id.Secret, a.id.Cluster, a.ca.Key()),
		Time:       time.Now().UnixNano(),
	}
	genesis.First.ID, genesis.First.Key = a.id.ID(), a.id.PublicKey()
	genesis.First.Name, genesis.First.Addr = a.cfg.name(), a.location.first()
	genesis.First.Zone, genesis.First.Host, genesis.First.Capacity = a.cfg.Zone, hostID(), a.cfg.Capacity
	if err := a.proposeUntilLogged(ctx, genesis); err != nil {
		return err
	}
	if err := a.proposeUntilLogged(ctx, state.SetLevel{Level: level.Newest}); err != nil {
		return err
	}
	var firstKey state.Fact
	if err := a.store.facts(func(v state.View) (err error) {
		firstKey, err = newDataKey(a.id, v)
		return err
	}); err != nil {
		return err
	}
	if err := a.proposeUntilLogged(ctx, firstKey); err != nil {
		return err
	}
	root := meta.Format{Mode: 0o755, UID: uint32(max(os.Getuid(), 0)), GID: uint32(max(os.Getgid(), 0)),
		Time: meta.Time(time.Now().UnixNano())}
	if _, err := a.store.Apply(ctx, root); err != nil {
		return err
	}
	if a.cfg.Copies > 0 {
		set := meta.SetAttr{Ino: meta.Root, Mask: meta.SetLayout, Time: root.Time}
		set.Layout.Copies = uint8(a.cfg.Copies)
		if _, err := a.store.Apply(ctx, set); err != nil {
			return err
		}
	}
	if err := a.data.identity().Save(a.id); err != nil {
		return err
	}
	return a.data.markParts(a.blocks)
}

// openSession opens the first session. It ends the session of the previous daemon, which may have been killed while the
// clock was ahead.
func (a *arrival) openSession(ctx context.Context) error {
	i := a.store.session
	for {
		all, err := a.store.sessions()
		if err != nil && !errors.Is(err, errFetching) {
			return err
		}
		i.number = max(i.number, uint64(time.Now().UnixNano()))
		for _, s := range all {
			if s.Peer == a.id.ID() {
				i.number = max(i.number, s.Incarnation+1)
			}
		}
		err = a.proposeUntilLogged(ctx, state.OpenSession{Peer: a.id.ID(), Incarnation: i.number})
		if !errors.Is(err, fault.Stale) || ctx.Err() != nil {
			return err
		}
		clock.Sleep(ctx, sessionPoll) // until this replica knows the newer session
	}
}
