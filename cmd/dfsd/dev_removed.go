package main

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"

	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cmd/internal/host/peerdir"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// awaitMembers waits until the started peers serve, and returns them without those that are no members any more. If the
// peers may lack a majority, a peer that does not get ready is no error.
func (d *devCluster) awaitMembers(ctx context.Context, peers []int, mayLackMajority bool) ([]int, error) {
	members := slices.Clone(peers)
	for _, i := range peers {
		err := d.awaitPeer(ctx, i)
		if err == nil || (mayLackMajority && errors.Is(err, fault.Timeout)) {
			continue
		}

		members = slices.DeleteFunc(members, func(member int) bool { return member == i })
		if len(members) == 0 || !d.isFormerMember(ctx, i, members) {
			return nil, err
		}
		if err := d.dropFormerMember(i); err != nil {
			return nil, err
		}
	}
	return members, nil
}

// isFormerMember reports whether peer i has left the drive or was removed, by its own record or that of a serving
// witness.
func (d *devCluster) isFormerMember(ctx context.Context, i int, witnesses []int) bool {
	if errors.Is(datadir.RefuseIfLeft(d.dataDir(i)), fault.Refused) {
		return true
	}
	key, err := peerdir.Identity(d.dataDir(i)).Key()
	if err != nil {
		return false // the peer itself reports an error
	}

	id := cluster.IDOf(key.Public().(ed25519.PublicKey)).String()
	for _, witness := range witnesses {
		if status, err := d.peerStatus(ctx, witness); err == nil && status.Self.Ready {
			return !slices.ContainsFunc(status.Peers, func(p admin.PeerStatus) bool { return p.ID == id })
		}
	}
	return false
}

// dropFormerMember stops peer i, and says how to replace it. Its data stays.
func (d *devCluster) dropFormerMember(i int) error {
	if err := stopPeer(d.dataDir(i)); err != nil {
		return err
	}
	d.removeMountPoint(i)

	d.mu.Lock()
	delete(d.exitedByPeer, i)
	d.mu.Unlock()

	d.announceFormerMember(i)
	return nil
}

// announceFormerMember says that peer i cannot start again, and how to replace it.
func (d *devCluster) announceFormerMember(i int) {
	fmt.Fprintf(d.out, "peer %d is no longer a member of the drive; for a new one at the next start: "+
		"%s leave --put-aside --yes --data %s\n", i, d.commandName("dfsd"), d.displayDataDir(i))
}
