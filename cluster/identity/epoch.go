package identity

import (
	"encoding/json"
	"errors"
	"path/filepath"

	"dfs/blockstore/disk"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// epochFile holds the cluster's epoch. It does not exist before the first recovery, and versions without epochs
// ignore it.
const epochFile = "epoch.json"

// SaveEpoch stores e as the epoch of the identity in dir. A crash leaves the old one or the new one.
func SaveEpoch(dir string, e cluster.Epoch) error {
	if e.IsZero() {
		return fault.WrapKind("save epoch", fault.Other, disk.RemoveSynced(filepath.Join(dir, epochFile)))
	}
	text, err := json.Marshal(e)
	if err != nil {
		return fault.WrapKind("save epoch", fault.Other, err)
	}
	return disk.Replace(dir, epochFile, append(text, '\n'))
}

func loadEpoch(dir string) (e cluster.Epoch, err error) {
	raw, err := readFile(dir, epochFile)
	if errors.Is(err, fault.NotExist) {
		return e, nil
	}
	if err != nil {
		return e, err
	}
	if err := json.Unmarshal(raw, &e); err != nil || e.IsZero() {
		return e, corruptError(dir, epochFile, err)
	}
	return e, nil
}
