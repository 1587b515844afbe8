package member

import (
	"cmp"
	"context"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/identity"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/addr"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

const tokenTTL = 24 * time.Hour

// CreateToken implements admin.TokenHandler.
func (a *Admitter) CreateToken(ctx context.Context, req admin.TokenAsk) (admin.Token, error) {
	if err := a.State.CutOff.Err(); err != nil {
		return admin.Token{}, err
	}
	if req.TTL < 0 || req.Uses < 0 {
		return admin.Token{}, fault.New("token create", fault.Invalid, "a negative limit")
	}

	req.TTL = cmp.Or(req.TTL, tokenTTL)
	role := cluster.Admin
	if req.Role != "" {
		var err error
		if role, err = cluster.ParseRole(req.Role); err != nil {
			return admin.Token{}, err
		}
	}
	if role != cluster.Admin {
		if err := a.checkRolesSupported("token create"); err != nil {
			return admin.Token{}, err
		}
	}

	now := time.Now()
	token := a.ID.NewToken(now.Add(req.TTL), a.reachableAddrs())
	stored := state.JoinToken{
		ID:      state.JoinTokenID(token.ID),
		Key:     token.Key(),
		Expiry:  token.Expiry.UnixNano(),
		Uses:    anyUses,
		Created: now.UnixNano(),
		Role:    role,
	}
	if req.Uses > 0 {
		stored.Uses = uint32(min(req.Uses, anyUses/2))
	}

	if _, err := a.State.Propose(ctx, state.CreateJoinToken{Token: stored}); err != nil {
		return admin.Token{}, err
	}

	out := toAdminToken(stored)
	out.Text = token.Text()
	return out, nil
}

// reachableAddrs returns addresses for a joining machine: two of this peer, then one of each other member, then the
// rest of this peer's. A token has room for three. Peers that others cannot dial come last.
func (a *Admitter) reachableAddrs() []string {
	ownAddrs := a.Addresses.Own.Addrs()
	var otherAddrs, undialableAddrs []string
	for _, p := range a.Roster.View().Peers {
		if p.ID == a.ID.ID() || p.Seen != cluster.Alive || p.Role != cluster.Admin { // only admins admit
			continue
		}
		if kind, _ := a.Net.ConnKindTo(p.ID); kind > peer.Direct {
			undialableAddrs = append(undialableAddrs, a.Addresses.Best(p.ID))
		} else {
			otherAddrs = append(otherAddrs, a.Addresses.Best(p.ID))
		}
	}
	if a.Net.IsUndialable() {
		return addr.Merge(otherAddrs, ownAddrs, undialableAddrs)
	}
	return addr.Merge(ownAddrs[:min(2, len(ownAddrs))], otherAddrs, ownAddrs, undialableAddrs)
}

// Tokens implements admin.TokenHandler.
func (a *Admitter) Tokens(context.Context) ([]admin.Token, error) { return validTokens(a.State) }

// validTokens returns the tokens with which a machine can still join.
func validTokens(s *statelog.Client) (out []admin.Token, err error) {
	err = s.ReadFacts(func(v state.View) error {
		tokens, err := v.Tokens()
		for _, t := range tokens {
			if !t.IsDead(time.Now().UnixNano()) {
				out = append(out, toAdminToken(t))
			}
		}
		return err
	})
	return out, err
}

func toAdminToken(t state.JoinToken) admin.Token {
	return admin.Token{
		ID:      identity.TokenID(t.ID).String(),
		Expires: time.Unix(0, t.Expiry).UTC(),
		Uses:    max(usesLeft(t), 0),
		Role:    t.Role.String(),
	}
}

// RevokeToken implements admin.TokenHandler.
func (a *Admitter) RevokeToken(ctx context.Context, id string) error {
	tokens, err := a.Tokens(ctx)
	if err != nil {
		return err
	}

	matchedID := ""
	for _, t := range tokens {
		if strings.HasPrefix(t.ID, id) {
			if matchedID != "" {
				return fault.New("token revoke", fault.Invalid, "%q begins several ids; say more of it", id)
			}
			matchedID = t.ID
		}
	}
	if matchedID == "" || id == "" {
		return fault.New("token revoke", fault.NotExist, "no token %q; dfsctl token list shows them", id)
	}

	t, err := identity.ParseTokenID(matchedID)
	if err != nil {
		return err
	}
	_, err = a.State.Propose(ctx, state.RevokeJoinToken{ID: state.JoinTokenID(t)})
	return err
}
