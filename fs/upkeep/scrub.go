package upkeep

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"dfs/blockstore/disk"
	"dfs/cluster/raft"
	"dfs/fs/repair"
	"dfs/net/fault"
)

const scrubFile = "scrub.json" // in the data directory; holds the progress of the scrub

// StartScrub starts reading and verifying the whole store.
func (sm *StoreMaintainer) StartScrub() {
	sm.Scrubber.Start()
	sm.Events.Add("scrub started", "everything this peer holds is read and verified")
}

func (sm *StoreMaintainer) newScrubber() *repair.Scrubber {
	return &repair.Scrubber{
		Self:           sm.ID.ID(),
		Store:          sm.Blocks,
		Disks:          sm.Blocks,
		LatestView:     sm.Healer.LatestView,
		View:           sm.Store.NewestFullView,
		OnMissing:      sm.Healer.Suspect,
		OnRotten:       sm.Healer.SuspectRotten,
		StoredBytes:    func() int64 { return sm.Blocks.Usage().Live },
		Window:         sm.Window,
		VerifyMetadata: sm.VerifyMetadata,
		OnPassEnd:      sm.Checkpoints.RenewCopies,
		Load: func() (st repair.ScrubState, err error) {
			b, err := os.ReadFile(filepath.Join(sm.Data.Path, scrubFile))
			if errors.Is(err, os.ErrNotExist) {
				return st, nil
			}
			if err == nil {
				err = json.Unmarshal(b, &st)
			}
			return st, err
		},
		Save: func(st repair.ScrubState) error {
			b, err := json.Marshal(st)
			if err != nil {
				return err
			}
			return disk.Replace(sm.Data.Path, scrubFile, b)
		},
		Log: sm.Log,
	}
}

// VerifyMetadata verifies the on-disk state, block index and log. If one of them is corrupt, its copy in memory cannot
// be trusted either, so the daemon exits and the next one rebuilds it. A corrupt checkpoint is replaced.
func (sm *StoreMaintainer) VerifyMetadata(ctx context.Context) error {
	if err := sm.VerifyState(); err != nil {
		return err
	}
	if err := sm.Blocks.VerifyIndex(); errors.Is(err, fault.Corrupt) {
		return sm.quitIfCorrupt("the block index", err)
	} else if err != nil { // if the disk has failed, the scrub must continue and report the lost replicas
		sm.Log.Warn("scrub: cannot verify the block index", "err", err)
	}
	if err := raft.VerifyLog(sm.Data.PartPath("log")); err != nil {
		return sm.quitIfCorrupt("the log", err)
	}
	_ = sm.Checkpoints.Scrub(ctx) // reports its own errors, which must not stop the scrub of the blocks
	return nil
}

// VerifyState is like VerifyMetadata, but verifies only the replicated state.
func (sm *StoreMaintainer) VerifyState() error {
	return sm.quitIfCorrupt("the replicated state", sm.KV.Verify())
}

// quitIfCorrupt stops the daemon if err reports corruption, so that the next start rebuilds the damaged part. It
// returns err.
func (sm *StoreMaintainer) quitIfCorrupt(what string, err error) error {
	if errors.Is(err, fault.Corrupt) {
		sm.Log.Error("a part of the data directory has rotted; the daemon restarts to rebuild it",
			"what", what, "err", err)
		sm.Quit(fault.WrapKind(what+" has rotted", fault.Corrupt, err))
	}
	return err
}
