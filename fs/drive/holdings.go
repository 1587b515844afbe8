package drive

import (
	"fmt"
	"slices"

	"dfs/blockstore"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// MemberDataDependencies finds out from the replicated state which data depends on which member.
type MemberDataDependencies struct {
	Store  *MetaStore
	Roster *roster.Roster
}

var _ member.DataLocator = (*MemberDataDependencies)(nil)

// EffectOfRemoval implements member.DataLocator.
func (d *MemberDataDependencies) EffectOfRemoval(
	id cluster.PeerID,
) (amongAll, amongPresent member.RemovalDataRisk, err error) {
	v, err := d.Store.NewestFullView()
	if err != nil {
		return amongAll, amongPresent, err
	}
	defer v.Close()

	riskWith := func(stay []cluster.PeerID) (member.RemovalDataRisk, error) {
		e, err := v.EffectOfRemoving([]cluster.PeerID{id}, stay)
		return member.RemovalDataRisk{
			Held:   member.ExtentTotals(e.Held),
			Only:   member.ExtentTotals(e.Only),
			Less:   member.ExtentTotals(e.Less),
			TooFew: e.TooFew,
		}, err
	}

	members := d.Roster.View()
	stay, present := roster.Others(&members, id)
	if amongAll, err = riskWith(stay); err == nil {
		amongPresent, err = riskWith(present)
	}
	return amongAll, amongPresent, err
}

// LostWithout implements member.DataLocator.
func (d *MemberDataDependencies) LostWithout(
	gone, stay []cluster.PeerID, limit int,
) (member.ExtentTotals, []string, error) {
	v, err := d.Store.NewestFullView()
	if err != nil {
		return member.ExtentTotals{}, nil, err
	}
	defer v.Close()

	e, err := v.EffectOfRemoving(gone, stay)
	if err != nil || e.Only.Extents == 0 {
		return member.ExtentTotals{}, nil, err
	}
	paths, err := filesWithoutReplica(v, stay, limit)
	return member.ExtentTotals(e.Only), paths, err
}

// FarOffer implements member.DataLocator.
func (d *MemberDataDependencies) FarOffer(stay []cluster.PeerID) (*member.FarOffer, error) {
	v, err := d.Store.NewestFullView()
	if err != nil {
		return nil, err
	}
	defer v.Close()

	offers, err := v.FarOffers(stay)
	if len(offers) == 0 {
		return nil, err
	}

	s := &offers[len(offers)-1]
	whole := slices.ContainsFunc(stay, func(id cluster.PeerID) bool { return slices.Contains(s.Stored, id) })
	return &member.FarOffer{Time: s.TakenAt(), Snapshot: s.PublicName(), Gaps: !whole}, nil
}

// FilesLostWith implements member.DataLocator.
func (d *MemberDataDependencies) FilesLostWith(id cluster.PeerID, limit int) (paths []string, err error) {
	v, err := d.Store.NewestFullView()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	members := d.Roster.View()
	_, present := roster.Others(&members, id)
	return filesWithoutReplica(v, present, limit)
}

// filesWithoutReplica returns the paths of up to limit files with an extent that has no replica on any of the given
// peers. For a file whose name it does not find, it returns the inode number.
func filesWithoutReplica(v *meta.StateView, peers []cluster.PeerID, limit int) (paths []string, err error) {
	var inos []meta.Ino
	for at, done := (meta.ExtentScanCursor{}), false; !done && len(inos) < limit; {
		var more []meta.Ino
		if more, at, done, err = v.WithoutReplicaOn(peers, at, 1<<16, limit-len(inos)); err != nil {
			return nil, err
		}
		for _, ino := range more {
			if !slices.Contains(inos, ino) {
				inos = append(inos, ino)
			}
		}
	}

	paths, err = v.Paths(inos...)
	for i, path := range paths {
		if path == "" {
			paths[i] = fmt.Sprintf("inode %d", inos[i])
		}
		if st, _ := v.Stat(inos[i]); st.InTrash() {
			paths[i] += " (in the trash)"
		}
	}
	return paths, err
}

var obstacleTexts = map[meta.RepairObstacle]string{
	meta.NoRoom:     "the other peers lack the space to replace its copies",
	meta.FewMembers: "too few peers are left to replace its copies",
	meta.NoSource:   "some of its data cannot be read or copied without it",
}

// RepairProblem says why the present members cannot replace all copies of an absent one, or returns "".
func (d *MemberDataDependencies) RepairProblem(id cluster.PeerID) string {
	members := d.Roster.View()
	if members.Far(id) {
		return "no other peer replaces its off-site copies"
	}

	var stayingPeers, fullPeers []cluster.PeerID
	for _, p := range members.Peers {
		if p.ID == id || !p.Counts() || p.Seen == cluster.Dead || members.Far(p.ID) {
			continue
		}
		stayingPeers = append(stayingPeers, p.ID)
		if IsFull(p) {
			fullPeers = append(fullPeers, p.ID)
		}
	}

	v := d.Store.FullView(0)
	defer v.Close()
	worst, err := v.ObstacleWithout(id, stayingPeers, fullPeers)
	if err != nil {
		return "cannot tell whether its copies can be replaced: " + err.Error()
	}
	return obstacleTexts[worst]
}

// IsFull reports whether a peer lacks the room for a whole extent.
func IsFull(p cluster.Peer) bool {
	return p.Capacity > 0 && p.Capacity-p.Reserve-p.Stored < blockstore.MaxBlocks*blockstore.Size
}
