package recovery

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/disk"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/wire"
)

const (
	recoveredFile = "recovered.json"
	maxGivenUp    = 1024
)

// recoveryRecord is the content of recoveredFile. It describes the last recovery from this peer.
type recoveryRecord struct {
	Schema  int              `json:"schema"`
	Epoch   cluster.Epoch    `json:"epoch"`
	GivenUp []cluster.PeerID `json:"given_up"`
}

// rejoinInvitation is the recovering peer's answer to the greeting of a member from an earlier epoch. No other peer
// sends one, so the connection proves who has recovered the drive.
type rejoinInvitation struct {
	confirmedTip state.ChecksummedLogRange // the caller's tip, if the recovered drive has that history; otherwise zero
	givenUp      []cluster.PeerID
}

func (i *rejoinInvitation) fields(f *wire.FieldCodec) {
	i.confirmedTip.Fields(f)
	wire.Peers(f, &i.givenUp, maxGivenUp)
}

// loadRecoveryRecord lets this peer invite the survivors, if its epoch has begun here.
func (e *EpochManager) loadRecoveryRecord() {
	var record recoveryRecord
	if err := readJSONFile(e.Data.Path, recoveredFile, &record); err != nil {
		e.Log.Warn("no survivor will rejoin by itself", "err", err)
	} else if !record.Epoch.IsZero() && record.Epoch.Same(e.ID.Epoch) {
		e.recoveryRecord.Store(&record)
		e.Net.OnOtherEpoch(e.encodeInvitation)
	}
}

// encodeInvitation returns the encoded invitation for the sender of a greeting, or nil.
func (e *EpochManager) encodeInvitation(greeting []byte) []byte {
	var g logHistoryHandshake
	if wire.ReadKnownFields(greeting, g.fields) != nil {
		return nil
	}
	relation, err := e.Histories.history.compare(g)
	if err != nil {
		return nil
	}
	invitation := rejoinInvitation{givenUp: e.recoveryRecord.Load().GivenUp}
	if relation == historyContained {
		invitation.confirmedTip = g.tip
	}
	return wire.AppendFields(nil, invitation.fields)
}

// GiveUp keeps further members from rejoining by themselves.
func (e *EpochManager) GiveUp(ids []cluster.PeerID) error {
	e.recoveryRecordMu.Lock()
	defer e.recoveryRecordMu.Unlock()
	old := e.recoveryRecord.Load()
	if old == nil {
		return nil
	}
	record := *old
	record.GivenUp = slices.Concat(old.GivenUp, ids)
	slices.SortFunc(record.GivenUp, cluster.PeerID.Compare)
	record.GivenUp = slices.Compact(record.GivenUp)
	e.recoveryRecord.Store(&record)
	return writeJSONFile(e.Data.Path, recoveredFile, record)
}

// readJSONFile decodes a file of the data directory. It leaves record unchanged if there is none.
func readJSONFile(data, name string, record any) error {
	text, err := os.ReadFile(filepath.Join(data, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return oserr.Wrap(name, err)
	}
	return fault.WrapKind(name, fault.Corrupt, json.Unmarshal(text, record))
}

func writeJSONFile(data, name string, record any) error {
	text, err := json.Marshal(record)
	if err != nil {
		return fault.WrapKind(name, fault.Other, err)
	}
	return disk.Replace(data, name, append(text, '\n'))
}
