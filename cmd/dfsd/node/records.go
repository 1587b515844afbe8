package node

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/badger"
	"dfs/cluster/clock"
	"dfs/cluster/fault"
	"dfs/cluster/identity"
	"dfs/cluster/state"
)

const renewAgain = 10 * time.Second // pause after a failed renewal

// records keeps this peer's identity and its list of members up to date.
type records struct {
	id     *identity.Identity
	log    *slog.Logger
	data   *directory
	state  *badger.Store
	store  *stateLog
	roster *roster
	keys   *crypt.Ring
	events *events
}

func (n *Node) records() *records {
	return &records{id: n.id, log: n.log, data: n.data, state: n.state.disk, store: n.store.stateLog, roster: n.roster,
		keys: n.keys, events: &n.events}
}

// run keeps the records up to date until ctx ends.
func (r *records) run(ctx context.Context) error {
	var next time.Time // time of the next attempt, after a failure
	tick := clock.NewTicker(choreEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if err := r.data.savePeers(r.roster); err != nil {
			r.log.Warn("cannot save the list of members", "err", err)
		}
		if time.Now().After(next) {
			if err := r.renewCertificate(); err != nil {
				next = time.Now().Add(renewAgain)
				r.log.Warn("cannot renew this peer's certificate", "err", err)
			}
			if err := r.encryptLocalData(); err != nil {
				next = time.Now().Add(renewAgain)
				r.log.Warn("this peer's own data is not encrypted yet", "err", err)
			}
		}
	}
}

// renewCertificate renews this peer's certificate when that is due. Every member can sign. So a peer that was off for
// longer than its certificate lasts can return without help.
func (r *records) renewCertificate() error {
	const op = "renew certificate"
	if !r.id.Due() {
		return nil
	}
	var leaf []byte
	err := r.store.facts(func(v state.View) error {
		ca, err := authority(r.id, v)
		if err != nil {
			return err
		}
		leaf, err = ca.Issue(r.id.PublicKey(), time.Now())
		return err
	})
	if err != nil {
		return fault.Wrap(op, err)
	}
	if err := r.id.Renew(leaf); err != nil {
		return fault.Wrap(op, err)
	}
	r.log.Info("this peer's certificate was renewed", "until", r.id.Certificate().Leaf.NotAfter)
	return fault.Wrap(op, r.data.identity().Save(r.id))
}

// encryptLocalData begins to encrypt the data that only this peer reads, once the cluster has a data key.
func (r *records) encryptLocalData() error {
	if r.data.cipher.On() {
		r.data.stateTried.Store(true) // below, or when the state was opened
		return nil
	}
	number, _, err := r.keys.Current()
	if errors.Is(err, errFetching) || err == nil && number == 0 {
		return nil
	}
	if err == nil {
		r.id.Encrypts.Store(true)
		err = r.data.identity().Save(r.id) // before anything is encrypted: see Identity.Encrypts
	}
	if err != nil {
		r.id.Encrypts.Store(false)
		return fault.Wrap("encrypt local data", err)
	}
	r.data.cipher.Begin()
	if err := r.state.Encrypt(); err != nil { // the next start does it
		r.log.Warn("this peer's state is not encrypted yet; restart the daemon for that", "err", err)
		r.events.add("state not encrypted yet", "restart dfsd on this machine for that")
	}
	r.log.Info("the cluster encrypts its data, and this peer does, too")
	return nil
}
