package node

import "dfs/cluster/member"

func (n *Node) records() *member.Records {
	return &member.Records{ID: n.id, Log: n.log, Data: n.data, Disk: n.state.Disk, State: n.store.Client,
		Roster: n.roster,
		Keys:   n.keys, Events: &n.events}
}
