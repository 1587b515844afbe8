package voters

import (
	"fmt"
	"slices"

	"dfs/net/cluster"
)

// Advice names the command that would let a cluster with one voter survive more, or returns "". It respects --vote no.
func Advice(peers []cluster.Peer) string {
	peers = slices.DeleteFunc(byAge(peers), func(p cluster.Peer) bool { return p.State == cluster.Lost })
	holder := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.Voter })
	if _, want := electors(peers); want != 1 || holder < 0 {
		return ""
	}
	var partner, third string
	if !HasSpare(peers) {
		for _, p := range ranked(peers, wanted, server) {
			if !p.Voter {
				partner = p.Name
			}
		}
	}
	if len(ranked(peers, wanted, witness)) == 2 {
		for _, p := range slices.Concat(ranked(peers, spare, emptySpare), ranked(peers, empty, empty)) {
			// With only one copy of the data, three votes would not help.
			storing := len(ranked(peers, wanted, server)) + len(ranked([]cluster.Peer{p}, spare, spare))
			if third == "" && storing >= 2 && p.Seen == cluster.Alive {
				third = p.Name
			}
		}
	}
	const command = "dfsd config set vote "
	toSpare := fmt.Sprintf("to keep the drive going while %s is stopped or asleep, run on %s: %sspare",
		peers[holder].Name, partner, command)
	toYes := fmt.Sprintf("if %s is always on, any one machine may fail once you run there: %syes", third, command)
	switch {
	case third != "" && partner != "":
		return toYes + "\notherwise, " + toSpare
	case third != "":
		return toYes
	case partner != "":
		return toSpare
	}
	return ""
}
