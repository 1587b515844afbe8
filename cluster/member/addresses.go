package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"dfs/cluster/admin"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// FindMembers implements admin.DiscoveryHandler. One member is enough, because gossip brings the addresses of the
// others.
func (mb *Membership) FindMembers(ctx context.Context, addrs []string) (found []admin.Found, err error) {
	ids := make([]cluster.PeerID, len(addrs))
	errs := make([]error, len(addrs))
	var calls sync.WaitGroup
	for i, address := range addrs {
		calls.Go(func() { ids[i], errs[i] = mb.Net.WhoIsAt(ctx, address) })
	}
	calls.Wait()

	sightings := map[cluster.PeerID][]string{}
	var failures []string
	for i, address := range addrs {
		if errs[i] != nil {
			failures = append(failures, fmt.Sprintf("%s (%s)", admin.Printable(address), detailOf(errs[i])))
			continue
		}
		sightings[ids[i]] = append(sightings[ids[i]], address)
		found = append(found, admin.Found{Name: mb.Roster.NameOf(ids[i]), Addr: address})
	}

	if len(found) == 0 {
		err := fault.New("join", fault.Unreachable, "no member was found at the token's addresses: %s",
			strings.Join(failures, ", "))
		return nil, fault.Advise(err, "check that this machine reaches them; or dfsctl token create on %s",
			mb.otherAdmins())
	}

	for id, at := range sightings {
		mb.Roster.RecordSighting(id, at)
		mb.Log.Info("a member was found", "name", mb.Roster.NameOf(id), "at", strings.Join(at, " "))
	}
	mb.DialAll()
	return found, nil
}

// otherAdmins names some members on which a token can be created that this peer accepts.
func (mb *Membership) otherAdmins() string {
	var names []string
	for _, p := range mb.Roster.View().Peers {
		if p.ID != mb.ID.ID() && p.Role == cluster.Admin && !p.Optional() {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 {
		return "another member"
	}
	slices.Sort(names)
	return strings.Join(names[:min(len(names), 3)], ", or on ")
}

// AddressAdvice returns admin.NewAddressesAdvice if this peer has called in vain all members that should be there.
// Otherwise it returns "".
func (mb *Membership) AddressAdvice() string {
	expected := slices.DeleteFunc(mb.Roster.View().Peers, func(p cluster.Peer) bool {
		return p.ID == mb.ID.ID() || p.Optional()
	})
	isResponsive := func(p cluster.Peer) bool { return !mb.Net.IsSilent(p.ID) }
	if len(expected) == 0 || slices.ContainsFunc(expected, isResponsive) || mb.ExplainRefusal() != "" ||
		mb.HeldBack() != "" {
		return ""
	}
	return admin.NewAddressesAdvice
}

// detailOf returns the text of an error without its operation and kind.
func detailOf(err error) string {
	if e := (*fault.Error)(nil); errors.As(err, &e) {
		return e.Detail
	}
	return err.Error()
}
