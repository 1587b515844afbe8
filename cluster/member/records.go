package member

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"dfs/blockstore/crypt"
	"dfs/blockstore/kv/badger"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/fault"
)

const renewRetryDelay = 10 * time.Second // pause after a failed renewal

// IdentityUpdater keeps this peer's identity and its list of members up to date.
type IdentityUpdater struct {
	ID     *identity.Identity
	Log    *slog.Logger
	Data   *datadir.Dir
	Disk   *badger.Store
	State  *statelog.Client
	Roster *roster.Roster
	Keys   *crypt.KeyRing
	Events *events.RecentRing
}

// Run keeps the records up to date until ctx ends.
func (r *IdentityUpdater) Run(ctx context.Context) error {
	var retryAt time.Time // time of the next attempt, after a failure
	for range clock.Ticks(ctx, stage.CheckInterval) {
		if err := r.Data.SavePeers(r.Roster); err != nil {
			r.Log.Warn("cannot save the list of members", "err", err)
		}
		if time.Now().After(retryAt) {
			if err := r.RenewCertificate(); err != nil {
				retryAt = time.Now().Add(renewRetryDelay)
				r.Log.Warn("cannot renew this peer's certificate", "err", err)
			}
			if err := r.EncryptLocalData(); err != nil {
				retryAt = time.Now().Add(renewRetryDelay)
				r.Log.Warn("this peer's own data is not encrypted yet", "err", err)
			}
		}
	}
	return nil
}

// RenewCertificate renews this peer's certificate when that is due. Every member can sign. So a peer that was off for
// longer than its certificate lasts can return without help.
func (r *IdentityUpdater) RenewCertificate() error {
	const op = "renew certificate"
	if !r.ID.NeedsRenewal() {
		return nil
	}

	var leaf []byte
	err := r.State.ReadFacts(func(v state.View) error {
		ca, err := Authority(r.ID, v)
		if err != nil {
			return err
		}
		leaf, err = ca.Issue(r.ID.PublicKey(), time.Now())
		return err
	})
	if err != nil {
		return fault.Wrap(op, err)
	}

	if err := r.ID.Renew(leaf); err != nil {
		return fault.Wrap(op, err)
	}
	r.Log.Info("this peer's certificate was renewed", "until", r.ID.Certificate().Leaf.NotAfter)
	return fault.Wrap(op, r.Data.Identity().Save(r.ID))
}

// EncryptLocalData begins to encrypt the data that only this peer reads, once the cluster has a data key.
func (r *IdentityUpdater) EncryptLocalData() error {
	if r.Data.Cipher.Enabled() {
		r.Data.StateTried.Store(true) // below, or when the state was opened
		return nil
	}

	generation, _, err := r.Keys.Current()
	if errors.Is(err, statelog.ErrFetching) || (err == nil && generation == 0) {
		return nil
	}

	if err == nil {
		r.ID.Encrypts.Store(true)
		err = r.Data.Identity().Save(r.ID) // before anything is encrypted: see Identity.Encrypts
	}
	if err != nil {
		r.ID.Encrypts.Store(false)
		return fault.Wrap("encrypt local data", err)
	}

	r.Data.Cipher.Enable()
	if err := r.Disk.Encrypt(); err != nil { // the next start does it
		r.Log.Warn("this peer's state is not encrypted yet; dfsd reload does that", "err", err)
		r.Events.Add("state not encrypted yet", "run dfsd reload on this machine for that")
	}
	r.Log.Info("the cluster encrypts its data, and this peer does, too")
	return nil
}
