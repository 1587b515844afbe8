package node

import (
	"fmt"
	"strings"

	"dfs/blockstore"
	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/fs/meta"
)

// nextFailure describes in one sentence what the failure of another peer would cost now.
func (h *holdings) nextFailure() (string, error) {
	v := h.store.image(0)
	defer v.Close()
	members := h.roster.view()
	_, there := others(&members, cluster.PeerID{})
	sole, err := v.Sole(there)
	if err != nil {
		return "", err
	}
	return costOfNext(members, sole), nil
}

// costOfNext is nextFailure for given data that only one peer has. It names the peer whose failure costs most.
func costOfNext(v cluster.View, sole map[cluster.PeerID]meta.Amount) string {
	voters, there := 0, 0
	too, more := "", ""
	for i := range v.Peers {
		dead := v.Peers[i].Seen == cluster.Dead
		if dead {
			too, more = " too", " more"
		}
		if v.Peers[i].Voter {
			voters++
			if !dead {
				there++
			}
		}
	}
	critical := there-1 < voters/2+1 // each present voter
	worst, worstStops, lost := "", false, uint64(0)
	for i := range v.Peers {
		p := &v.Peers[i]
		if p.Seen == cluster.Dead {
			continue
		}
		stops, only := critical && p.Voter, sole[p.ID].Blocks
		if stops && !worstStops || stops == worstStops && only > lost {
			worst, worstStops, lost = p.Name, stops, only
		}
	}
	until := "most voters are back"
	if voters == 1 {
		until = "it is back"
	}
	bytes := admin.Bytes(int64(lost) * blockstore.Size)
	switch {
	case worstStops && lost > 0:
		return fmt.Sprintf("if %s fails%s, the drive stops until %s, and %s has no other copy that is there",
			worst, too, until, bytes)
	case worstStops:
		return fmt.Sprintf("if %s fails%s, the drive stops until %s", worst, too, until)
	case lost > 0:
		return fmt.Sprintf("if %s fails%s, %s cannot be read until a peer that has it is back", worst, too, bytes)
	}
	return fmt.Sprintf("if one%s peer fails, %s", more, noCost)
}

const noCost = "the drive goes on and all data can be read"

// withRelay corrects a result of costOfNext for a cluster in which only relay connects the other machines.
func withRelay(cost, relay string) string {
	if cost == "" || strings.HasSuffix(cost, noCost) {
		return fmt.Sprintf("if %s fails, the drive stops until it is back: the others reach each other only through it",
			relay)
	}
	return fmt.Sprintf("%s; %s is the only machine that connects the others", cost, relay)
}
