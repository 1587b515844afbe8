package driveadmin

import (
	"context"
	"errors"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const opDropState = "peer drop-state"

// DropFarState implements admin.FarStateHandler.
func (svc *FileAdminService) DropFarState(
	ctx context.Context, req admin.DropStateAsk,
) (doc admin.StateDropped, err error) {
	p, err := svc.Roster.Find(opDropState, req.Peer)
	if err != nil {
		return doc, err
	}

	var states meta.FarStates
	var risk string
	silentPeers, err := svc.Flushes.FlushAll(ctx) // gossip needs seconds to notice a dead peer
	if err == nil {
		states, risk, err = svc.farStatesAndRisk(ctx, silentPeers)
	}
	if err != nil {
		return doc, err
	}

	doc, ops := planDrop(states, p.ID, svc.Roster.View())
	switch {
	case states.NewestOn(p.ID) == nil:
		return doc, fault.Advise(fault.New(opDropState, fault.NotExist, "%s has no earlier off-site snapshot", p.Name),
			"dfsctl status")
	case risk != "" && !req.Force:
		return doc, fault.Advise(fault.New(opDropState, fault.Refused,
			"%s, so the snapshot on %s may have the only good version of some files", risk, p.Name),
			"bring back the peers and disks at the main site, and run dfsctl fsck; "+
				"or the same command with --yes --force")
	case !req.Yes:
		return doc, fault.Advise(fault.New(opDropState, fault.Refused,
			"this permanently deletes the off-site snapshot of %s from %s; until the next has arrived, "+
				"losing the main site leaves no version of the files that are not replicated yet",
			doc.State.Local().Format("2006-01-02 15:04"), strings.Join(doc.Peers, " and ")),
			"the same command with --yes")
	}

	for _, op := range ops { // a state may have gone or arrived meanwhile
		if _, err := svc.Store.Apply(ctx, op); access.IgnoreNotExist(err) != nil && !errors.Is(err, fault.Conflict) {
			return doc, err
		}
	}
	return doc, nil
}

// planDrop returns the ops that free a peer of its states. One that no peer has yet goes too, because it may hold
// deleted files. Far peers share their states, so others may lose theirs.
func planDrop(
	states meta.FarStates, id cluster.PeerID, members cluster.View,
) (doc admin.StateDropped, ops []meta.Op) {
	var remaining meta.FarStates
	for _, s := range states.List {
		switch {
		case slices.Contains(s.Holders, id):
			doc.State = s.TakenAt()
			ops = append(ops, meta.AdvanceFarState{Number: s.Number, Step: meta.FarObsolete})
		case len(s.OfferingPeers()) == 0:
			ops = append(ops, meta.AdvanceFarState{Number: s.Number, Step: meta.FarYields})
		default:
			remaining.List = append(remaining.List, s)
		}
	}
	for _, p := range members.Peers {
		if states.NewestOn(p.ID) != nil && remaining.NewestOn(p.ID) == nil {
			doc.Peers = append(doc.Peers, p.Name)
		}
	}
	return doc, append(ops, meta.RequestFarState{})
}

// farStatesAndRisk returns the far states, and the reason why the near peers may lack data, or "". Only peers count
// that have answered, and that vouch for all their copies.
func (svc *FileAdminService) farStatesAndRisk(
	ctx context.Context, silentPeers []string,
) (states meta.FarStates, _ string, _ error) {
	hints := svc.Roster.AllHints() // before the state: a peer withdraws lost replicas before it ends its survey
	var verifiedPeers []cluster.PeerID
	for _, p := range placement.WithoutFar(svc.Roster.View()).Peers {
		if h := hints[p.ID]; isServing(&p) && !slices.Contains(silentPeers, p.Name) && !h.Surveying &&
			h.Bad+h.Damaged == 0 {
			if now, err := svc.Stores.StoreCondition(ctx, p.ID); err == nil && !now.Unverified {
				verifiedPeers = append(verifiedPeers, p.ID)
			}
		}
	}

	v, err := svc.Store.NewestFullView()
	if err != nil {
		return states, "", err
	}
	defer v.Close()
	if states, err = v.FarStates(); err != nil {
		return states, "", err
	}
	if lacking, err := v.Unreadable(verifiedPeers); err != nil || lacking.Blocks == 0 {
		return states, "", err
	}
	return states, "some data at the main site is unreadable, or not checked yet", nil
}
