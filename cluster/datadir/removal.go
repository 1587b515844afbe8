package datadir

import (
	"encoding/json"
	"os"
	"path/filepath"

	"dfs/blockstore/disk"
	"dfs/net/cluster"
)

const removalFile = "removed.json"

// PeerEvictionNotice says that a recovered drive has removed this peer, whose own log still names it as a member.
type PeerEvictionNotice struct {
	By     cluster.PeerID `json:"by"`     // the admin that has said so
	Epoch  cluster.Epoch  `json:"epoch"`  // of this peer at that time
	Index  uint64         `json:"index"`  // of this peer's log at that time
	Shared uint64         `json:"shared"` // the recovered drive may lack this peer's log entries after this index
}

// RemovalOf returns the recorded removal of the peer in data, or nil. A damaged record counts as none: the next meeting
// with an admin replaces it.
func RemovalOf(data string) *PeerEvictionNotice {
	var r PeerEvictionNotice
	text, err := os.ReadFile(filepath.Join(data, removalFile))
	if err != nil || json.Unmarshal(text, &r) != nil {
		return nil
	}
	return &r
}

// SetRemoval records a removal. nil forgets it.
func (d *Dir) SetRemoval(r *PeerEvictionNotice) error {
	if r == nil {
		return disk.RemoveSynced(d.PartPath(removalFile))
	}
	text, _ := json.Marshal(r) // plain data
	return disk.Replace(d.Path, removalFile, append(text, '\n'))
}
