package driveadmin

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cluster/roster"
	"dfs/fs/check"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/plural"
)

// dataLossRiskSummary says which data cannot be read now, and which would follow with the next failure.
type dataLossRiskSummary struct {
	unreadableBytes int64                              // bytes on dead peers only, and bytes in bad replicas only
	hasDamagedData  bool                               // some of them are of the second kind
	stillCounting   bool                               // a peer that has found damage has more copies to check
	hasStrandedData bool                               // some data is only on peers that are dead, suspect or stalled
	soleCopies      map[cluster.PeerID]meta.DataAmount // data that depends on one peer
	// why the maps may name replicas that do not exist; "": they do not
	uncertainty string

	// A peer lacks a disk whose copies the maps still count. They do not say which copies these are, so none of that
	// peer's copies count here, and the amounts are upper bounds.
	isUpperBound bool
}

// assessDataRisk reads the histogram and the reports of the members in v.
func assessDataRisk(
	store *drive.MetaStore, members cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus,
) (risk dataLossRiskSummary, err error) {
	var serving, notDead []cluster.PeerID
	var peerLackingDisk string // a peer that lacks a disk
	var missingDiskBytes int64 // unreadable bytes that such peers have noticed

	for _, p := range members.Peers {
		if p.Seen == cluster.Dead {
			continue
		}
		if h := hints[p.ID]; h.Surveying && h.DiskTrouble != "" {
			risk.isUpperBound = true
			peerLackingDisk = p.Name
			missingDiskBytes += h.Unreadable
			continue
		}
		notDead = append(notDead, p.ID)
		if isServing(&p) {
			serving = append(serving, p.ID)
		}
		risk.unreadableBytes += hints[p.ID].Unreadable
		if h := hints[p.ID]; h.Bad > 0 {
			risk.stillCounting = risk.stillCounting || (h.Damaged > 0 && h.Bad > h.Damaged)
			risk.uncertainty = p.Name + " has corrupt or missing copies"
		}
	}

	if risk.isUpperBound {
		risk.uncertainty = peerLackingDisk + " is without one of its disks"
	}
	if names := SurveyingPeers(members, hints); risk.uncertainty == "" && len(names) > 0 {
		risk.uncertainty = names[0] + " has not checked its copies yet"
	}
	risk.uncertainty = cmp.Or(risk.uncertainty, check.UnverifiedDisk(members, hints))

	v := store.FullView(0)
	defer v.Close()
	exposure, err := store.Census.Exposure(v, serving, notDead)
	if err != nil {
		return risk, err
	}

	risk.hasDamagedData = risk.unreadableBytes+missingDiskBytes > 0
	risk.hasStrandedData = exposure.Stranded.Blocks > 0
	risk.soleCopies = exposure.Sole
	risk.unreadableBytes += max(missingDiskBytes, exposure.Gone.Bytes())
	return risk, nil
}

// isServing reports whether a peer can serve reads and vote now.
func isServing(p *cluster.Peer) bool { return p.Seen == cluster.Alive && !p.Stalled }

// forgetEmptySurveys returns hints in which only peers with replicas survey their stores. A new peer cannot lack any.
func forgetEmptySurveys(
	store *drive.MetaStore, hints map[cluster.PeerID]roster.GossipedPeerStatus,
) map[cluster.PeerID]roster.GossipedPeerStatus {
	v := store.FullView(0)
	defer v.Close()
	hints = maps.Clone(hints)
	for id, h := range hints {
		if !h.Surveying {
			continue
		}
		if effect, err := v.EffectOfRemoving([]cluster.PeerID{id}, nil); err == nil && effect.Held.Extents == 0 {
			h.Surveying = false
			hints[id] = h
		}
	}
	return hints
}

// fullPeersClause names the members that have no room for another extent, as a clause of a sentence, or returns "".
func fullPeersClause(v cluster.View) string {
	var names []string
	for _, p := range v.Peers {
		if p.Counts() && drive.IsFull(p) {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "; no space is left on " + strings.Join(names, ", ")
}

// fewStoringClause says which members take no data, as a clause of a sentence, or returns "".
func fewStoringClause(v *cluster.View) string {
	for _, p := range v.Peers {
		if p.State == cluster.Draining && !p.NoStore {
			return fmt.Sprintf("; %s is being drained, so its copies do not count", p.Name)
		}
	}
	if n := check.CountStoring(v); n < len(v.Peers) {
		return fmt.Sprintf("; data is stored on only %d of the %d peers", n, len(v.Peers))
	}
	return ""
}

// unmetClause says that a layout asks for too much, as a clause of a sentence, or returns "". It names no path, because
// everybody can read it on the status page.
func unmetClause(v cluster.View, repair admin.RepairStatus) string {
	if repair.UnmetBytes == 0 {
		return ""
	}
	return fmt.Sprintf("; a layout asks for more copies than the %s can hold: add a peer, or %s",
		plural.Count(placement.RedundancyCheckerFor(v).CopiesMax(), "peer", "peers"), admin.FitLayoutsCommand)
}

// SurveyingPeers returns the names of the members that are still checking their stores after a start.
func SurveyingPeers(members cluster.View, hints map[cluster.PeerID]roster.GossipedPeerStatus) (names []string) {
	for _, p := range members.Peers {
		if p.Seen != cluster.Dead && hints[p.ID].Surveying {
			names = append(names, p.Name)
		}
	}
	return names
}

// headline describes the data that cannot be read now, or returns "".
func (r dataLossRiskSummary) headline() string {
	if r.unreadableBytes == 0 {
		return ""
	}
	command := "dfsctl fsck --quick"
	if r.hasDamagedData { // only reading finds rot
		command = "dfsctl fsck"
	}
	text := fmt.Sprintf("%s cannot be read now (%s lists the files)", r.amountText(r.unreadableBytes), command)
	if r.stillCounting {
		text += "; the count is not finished"
	}
	return text
}

func (r dataLossRiskSummary) amountText(bytes int64) string {
	if r.isUpperBound {
		return "up to " + cluster.FormatBytes(bytes)
	}
	return cluster.FormatBytes(bytes)
}

// caveat says why a failure may cost more data than lost, as a clause of a sentence, or returns "".
func (r dataLossRiskSummary) caveat(v cluster.View, lost meta.DataAmount) (clause string) {
	largest := lost.Bytes()
	for _, p := range v.Peers {
		if soleBytes := r.soleCopies[p.ID].Bytes(); soleBytes > largest {
			clause = fmt.Sprintf("; %s depends on %s alone", r.amountText(soleBytes), p.Name)
			largest = soleBytes
		}
	}
	switch {
	case r.uncertainty == "":
		return clause
	case r.isUpperBound && clause != "":
		return clause + ": " + r.uncertainty
	}
	return clause + "; more may be at risk: " + r.uncertainty
}

// describeNextFailure describes in one sentence what the failure of another peer would cost. It names the peer whose
// failure costs most.
func (r dataLossRiskSummary) describeNextFailure(v cluster.View) string {
	voters := 0
	presentVoters := 0
	tooWord := ""
	moreWord := ""
	for i := range v.Peers {
		if v.Peers[i].Seen == cluster.Dead && !v.Peers[i].Optional() {
			tooWord = " too"
			moreWord = " more"
		}
		if v.Peers[i].Voter {
			voters++
			if isServing(&v.Peers[i]) {
				presentVoters++
			}
		}
	}

	quorumAtRisk := presentVoters-1 < voters/2+1 // each present voter
	worstPeer := ""
	worstStopsDrive := false
	worstLoss := meta.DataAmount{}
	for i := range v.Peers {
		p := &v.Peers[i]
		if !isServing(p) {
			continue
		}
		stopsDrive := quorumAtRisk && p.Voter
		soleData := r.soleCopies[p.ID]
		if (stopsDrive && !worstStopsDrive) || (stopsDrive == worstStopsDrive && soleData.Blocks > worstLoss.Blocks) {
			worstPeer = p.Name
			worstStopsDrive = stopsDrive
			worstLoss = soleData
		}
	}

	untilClause := "a quorum is back"
	if voters == 1 {
		untilClause = "it is back"
	}

	bytes := r.amountText(worstLoss.Bytes())
	caveat := r.caveat(v, worstLoss)
	switch {
	case worstStopsDrive && worstLoss.Blocks > 0:
		return fmt.Sprintf("if %s fails%s, the drive stops until %s, and %s would become unreadable",
			worstPeer, tooWord, untilClause, bytes) + caveat
	case worstStopsDrive:
		return fmt.Sprintf("if %s fails%s, the drive stops until %s", worstPeer, tooWord, untilClause) + caveat
	case worstLoss.Blocks > 0:
		return fmt.Sprintf("if %s fails%s, %s cannot be read until a peer that has it is back",
			worstPeer, tooWord, bytes) + caveat
	case r.uncertainty != "":
		return fmt.Sprintf("if one%s peer fails, some data may be unreadable: %s", moreWord, r.uncertainty)
	case r.hasStrandedData:
		return fmt.Sprintf("if one%s peer fails, the drive goes on, but some data is only on peers that do not answer",
			moreWord)
	}
	return fmt.Sprintf("if one%s peer fails, %s", moreWord, noCostText)
}

const noCostText = "the drive goes on and all data can be read"

// withRelay corrects a result of describeNextFailure for a cluster in which only relay connects the other machines.
func withRelay(cost, relay string) string {
	if cost == "" || strings.HasSuffix(cost, noCostText) {
		return fmt.Sprintf("if %s fails, the drive stops until it is back: the others reach each other only through it",
			relay)
	}
	return fmt.Sprintf("%s; %s is the only peer that connects the others", cost, relay)
}

// describeSharedMachines describes the peers that fail together because they run on one machine, or returns "".
func describeSharedMachines(v cluster.View) string {
	byHost := map[string][]string{}
	for _, p := range v.Peers {
		if p.Host != "" && p.Counts() {
			byHost[p.Host] = append(byHost[p.Host], p.Name)
		}
	}
	var groups []string
	for _, names := range byHost {
		slices.Sort(names)
		switch last := len(names) - 1; {
		case last == 0:
		case last == len(v.Peers)-1:
			return "all peers share one machine, and fail together with it"
		default:
			groups = append(groups, strings.Join(names[:last], ", ")+" and "+names[last]+" share a machine")
		}
	}
	slices.Sort(groups)
	return strings.Join(groups, "; ")
}
