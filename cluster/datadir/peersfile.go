package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	"dfs/blockstore/disk"
	"dfs/cluster/roster"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// PeersFile lists the members and their addresses, beside the state. A peer that lost its state, or was killed while it
// installed a snapshot, would otherwise have nobody to ask. The state decides who is a member; the peers file is a
// hint. It has newer addresses than the state, which knows only those of each peer's last start.
const PeersFile = "members.json"

type peersFileContent struct {
	Schema  int           `json:"schema"`
	Members []knownMember `json:"members"`
}

// knownMember is one member in the peers file.
type knownMember struct {
	ID   cluster.PeerID `json:"id"`
	Name string         `json:"name"`
	Addr string         `json:"addr"`

	Others []string `json:"others,omitempty"` // further addresses
}

// ReadPeers returns the members in the peers file; none if there is no readable peers file.
func (d *Dir) ReadPeers() (ms []cluster.Member) {
	text, err := os.ReadFile(d.PartPath(PeersFile))
	var content peersFileContent
	if err == nil {
		err = json.Unmarshal(text, &content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("cannot read the list of members", "err", err)
		return nil
	}

	for _, k := range content.Members {
		ms = append(ms, cluster.Member{ID: k.ID, Name: k.Name, Addr: k.Addr, Others: k.Others})
	}
	return ms
}

// SavePeers writes the peers file if it is out of date.
func (d *Dir) SavePeers(members *roster.Roster) error {
	content := peersFileContent{Schema: 1}
	ids := members.PeersToDial()
	slices.SortFunc(ids, cluster.PeerID.Compare)
	for _, id := range ids {
		m, _ := members.Member(id) // a newcomer has no name yet
		k := knownMember{ID: id, Name: m.Name}
		if addrs := members.AddrsOf(id); len(addrs) > 0 {
			k.Addr = addrs[0]
			k.Others = addrs[1:]
		}
		content.Members = append(content.Members, k)
	}

	text, err := json.Marshal(content)
	if err != nil || len(content.Members) == 0 || bytes.Equal(text, d.savedPeersJSON) {
		return fault.WrapKind("members", fault.Other, err)
	}
	if err := disk.Replace(d.Path, PeersFile, append(text, '\n')); err != nil {
		return err
	}
	d.savedPeersJSON = text
	return nil
}
