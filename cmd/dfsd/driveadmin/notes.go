package driveadmin

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"dfs/cluster/raft"
	"dfs/cluster/recovery"
	"dfs/cluster/roster"
	"dfs/net/cluster"
)

func joinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

// oldMetadataNote names the metadata that a rejoin has moved aside. The data of its files stays until a person deletes
// it.
func oldMetadataNote(dataDir string) string {
	dirs := recovery.AsideDirs(dataDir)
	if len(dirs) == 0 {
		return ""
	}
	return "this machine keeps its files from before a recovery; once you miss none, delete " + filepath.Dir(dirs[0]) +
		" to free their space"
}

// slowMountPeerName returns the name of the peer for which changes keep waiting, or "". Only the leader can measure
// that.
func slowMountPeerName(v cluster.View, logStatus raft.Status, leader roster.GossipedPeerStatus) string {
	for _, p := range v.Peers {
		if p.ID == logStatus.Laggard || p.ID.Raft() == leader.Laggard {
			return p.Name
		}
	}
	return ""
}

// similarZonesNote warns of zones that differ only in case, spaces, hyphens or the encoding of accents. Placement takes
// them for two places.
func similarZonesNote(v cluster.View) string {
	var notes []string
	firstPeerByZone := map[string]cluster.Peer{}
	separators := strings.NewReplacer("-", " ", "_", " ")
	for _, p := range v.Peers {
		key := strings.Join(strings.Fields(separators.Replace(strings.ToLower(norm.NFC.String(p.Zone)))), "")
		if other, ok := firstPeerByZone[key]; !ok {
			firstPeerByZone[key] = p
		} else if other.Zone != p.Zone {
			notes = append(notes, fmt.Sprintf("the zones %q of %s and %q of %s count as two places; "+
				"if they are one, give both the same name: dfsd config set zone NAME",
				other.Zone, other.Name, p.Zone, p.Name))
		}
	}
	return joinNotes(notes...)
}
