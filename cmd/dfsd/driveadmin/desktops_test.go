package driveadmin

import (
	"fmt"
	"strings"
	"testing"

	"dfs/blockstore/placement"
	"dfs/net/cluster"
)

func TestZoneAdvice(t *testing.T) {
	kinds := map[string]cluster.Member{
		"auto":    {},
		"yes":     {Vote: cluster.VoteYes},
		"no":      {Vote: cluster.VoteNo},
		"spare":   {Vote: cluster.VoteSpare},
		"off":     {Vote: cluster.VoteNo, State: cluster.Dead},
		"drained": {Vote: cluster.VoteNo, State: cluster.Draining},
		"laptop":  {Vote: cluster.VoteNo, NoStore: true},
		"witness": {Vote: cluster.VoteYes, NoStore: true},
		"far":     {CopyLater: 1},
	}

	for _, c := range []struct {
		members string // KIND or KIND/ZONE
		layout  placement.Layout
		want    string // the members to change, and their zone
	}{
		{members: "yes no no", want: "m2, m3 desks"},
		{members: "auto spare off", want: "m2, m3 desks"},
		{members: "yes/a no/b no/c", want: "m2, m3 desks"},
		{members: "yes no/desks no/desks no", want: "m4 desks"},
		{members: "yes/desks no/desks no/desks", want: "m2, m3 desks-2"},
		{members: "yes yes yes auto auto auto", want: "m4, m5, m6 desks"},
		{members: "yes no/b no/b"},
		{members: "yes/a no no"}, // as dfsd setup leaves them
		{members: "yes no laptop drained"},
		{members: "witness far no no"},
		{members: "yes auto auto"},
		{members: "auto auto auto auto auto auto"},
		{members: "yes no no", layout: placement.Layout{Copies: 3}},
		{members: "yes no no", layout: placement.Layout{Copies: 1}},
		{members: "yes no no", layout: placement.Layout{Zones: 1}},
	} {
		var v cluster.View
		for i, word := range strings.Fields(c.members) {
			kind, zone, _ := strings.Cut(word, "/")
			m := kinds[kind]
			m.ID, m.Name, m.Zone = cluster.PeerID{byte(i + 1)}, fmt.Sprint("m", i+1), zone
			v.Peers = append(v.Peers, cluster.Peer{Member: m})
		}

		advice := zoneAdvice(v, c.layout)
		_, command, _ := strings.Cut(advice, "run on ")
		if strings.Replace(command, ": dfsd config set zone", "", 1) != c.want {
			t.Errorf("%s, %v: %q", c.members, c.layout, advice)
		}
	}
}
