package member

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/roster"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// anyUses is the stored value for "any number of uses". Admissions decrement it too, so every value above half of it
// means unlimited.
const anyUses = math.MaxUint32

// usesLeft returns how many more machines may join with t; -1 is any number.
func usesLeft(t state.JoinToken) int {
	if t.Uses > anyUses/2 {
		return -1
	}
	return int(t.Uses)
}

// Admitter lets machines join. Every admin can do that: the replicated state contains the authority's key in
// encrypted form, and every member has the secret that decrypts it. The log accepts new members only from admins.
type Admitter struct {
	ID        *identity.Identity
	State     *statelog.Client
	Roster    *roster.Roster
	Members   *Membership
	Levels    *roster.FormatLevelNegotiator
	Net       *peer.Net
	Addresses roster.AddressBook
}

var _ identity.Admitter = (*Admitter)(nil)

// tokenTimeout is the longest wait for the newest state before a token counts as unknown.
const tokenTimeout = 3 * time.Second

// TokenKey implements identity.Admitter.
func (a *Admitter) TokenKey(id identity.TokenID) (key []byte, expiry time.Time, remainingUses int, err error) {
	if role := a.Roster.Role(); role != cluster.Admin {
		return nil, expiry, 0, fault.New("join", fault.CutOff, "%s has the role %s and admits nobody",
			a.Roster.NameOf(a.ID.ID()), role)
	}

	find := func(v state.View) error {
		t, err := v.Token(state.JoinTokenID(id))
		if err != nil {
			return err
		}
		key = t.Key[:]
		remainingUses = usesLeft(t)
		if t.Expiry != 0 {
			expiry = time.Unix(0, t.Expiry)
		}
		return nil
	}

	if err = a.State.ReadFacts(find); errors.Is(err, fault.NotExist) { // another peer may have made the token just now
		ctx, cancel := context.WithTimeout(context.Background(), tokenTimeout)
		defer cancel()
		if err = a.State.Applied.CatchUp(ctx); err == nil {
			err = a.State.ReadFacts(find)
		}
	}

	if errors.Is(err, statelog.ErrFetching) {
		err = fault.WrapKind("join", fault.CutOff, err)
	}
	return key, expiry, remainingUses, err
}

// RefreshTokens implements identity.Admitter.
func (a *Admitter) RefreshTokens(ctx context.Context) error { return a.State.Applied.CatchUp(ctx) }

// IsAdmitted implements identity.Admitter.
func (a *Admitter) IsAdmitted(id cluster.PeerID) bool {
	var m cluster.Member
	err := a.State.ReadFacts(func(v state.View) (err error) {
		m, err = v.Member(id)
		return err
	})
	return err == nil && m.State != cluster.Lost
}

// Admit implements identity.Admitter.
func (a *Admitter) Admit(ctx context.Context, req identity.JoinRequest) (reply identity.JoinReply, err error) {
	fact := state.AdmitMember{Token: state.JoinTokenID(req.TokenID), Member: cluster.Member{
		ID:        req.ID(),
		Key:       req.PublicKey,
		Name:      req.Name,
		Addr:      req.Addr,
		Zone:      req.Zone,
		Host:      req.Host,
		Capacity:  req.Capacity,
		NoStore:   req.NoStore,
		CopyLater: req.CopyLater,
		Vote:      req.Vote,
	}}

	if err := a.checkFlags(req); err != nil {
		return reply, err
	}
	raw, err := a.State.ProposeKeys(ctx, func(v state.View) (state.ClusterFactOp, error) {
		return newAdmitFact(a.ID, v, fact)
	})
	if errors.Is(err, statelog.ErrFetching) {
		err = fault.WrapKind("join", fault.CutOff, err)
	}
	if err != nil {
		return reply, err
	}

	self, err := state.DecodeMember(raw)
	if err != nil {
		return reply, err
	}

	reply = identity.JoinReply{CA: a.ID.CA(), Cluster: a.ID.Cluster, Name: a.ID.Name, Secret: a.ID.Secret, Self: self}
	err = a.State.ReadFacts(func(v state.View) (err error) {
		keys, err := v.DataKeys()
		if err != nil {
			return err
		}
		reply.Encrypts = len(keys) > 0
		reply.Members, err = v.Members()
		if err != nil {
			return err
		}

		ca, err := Authority(a.ID, v)
		if err != nil {
			return err
		}
		reply.Cert, err = ca.Issue(req.PublicKey, time.Now())
		return err
	})
	return reply, err
}

// Authority decrypts the key of the cluster's certificate authority.
func Authority(id *identity.Identity, v state.View) (*identity.CA, error) {
	g, err := v.Genesis()
	if err != nil {
		return nil, err
	}
	key, err := identity.UnwrapKey(id.Secret, id.Cluster, g.WrappedKey)
	if err != nil {
		return nil, err
	}
	return identity.LoadCA(g.CACert, key)
}

// checkFlags refuses a joiner whose flags the cluster cannot follow. Peers are admitted also below level.Floor.
func (a *Admitter) checkFlags(req identity.JoinRequest) error {
	current := a.State.Machine.Level()
	heldBack := cmp.Or(a.Levels.HeldBack(), "the leader has not noticed that yet")
	switch {
	case req.NoStore && current < level.Safety:
		return identity.RefuseNoStore(heldBack)
	case req.CopyLater > 0 && current < level.Homes:
		return identity.RefuseCopyLater(identity.CopyLaterNeedsUpdate + ": " + heldBack)
	case req.Vote != cluster.VoteAuto && current < level.Homes:
		return identity.RefuseVote(heldBack)
	case req.CopyLater > 0:
		if why := copyLaterObstacle(a.Levels.Roster, req.ID(), req.Zone); why != "" {
			return identity.RefuseCopyLater(why)
		}
	}
	return nil
}
