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

const scrubFile = "scrub.json" // in the data directory: the progress of the scrub

// StartScrub begins to read and verify the whole store.
func (u *Upkeep) StartScrub() {
	u.Scrubber.Start()
	u.Events.Add("scrub started", "everything this peer holds is read and verified")
}

func (u *Upkeep) newScrubber() *repair.Scrubber {
	return &repair.Scrubber{
		Self:    u.ID.ID(),
		Store:   u.Blocks,
		Disks:   u.Blocks,
		Latest:  u.Healer.Latest,
		View:    u.Store.NewestImage,
		Suspect: u.Healer.Suspect,
		Stored:  func() int64 { return u.Blocks.Usage().Live },
		Burst:   u.Burst,
		Index:   u.VerifyMaps,
		Finish:  u.Checkpoints.RenewCopies,
		Load: func() (st repair.ScrubState, err error) {
			b, err := os.ReadFile(filepath.Join(u.Data.Path, scrubFile))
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
			return disk.Replace(u.Data.Path, scrubFile, b)
		},
		Log: u.Log,
	}
}

// VerifyMaps reads the state, the block index and the log from the disk. If one of them has rotted, its copy in memory
// cannot be trusted either. So the daemon ends, and the next one rebuilds it. A bad checkpoint is replaced.
func (u *Upkeep) VerifyMaps(ctx context.Context) error {
	if err := u.VerifyState(); err != nil {
		return err
	}
	if err := u.Blocks.VerifyIndex(); errors.Is(err, fault.Corrupt) {
		return u.distrust("the block index", err)
	} else if err != nil { // the disk may have failed, and then the scrub must go on to report the lost replicas
		u.Log.Warn("scrub: cannot verify the block index", "err", err)
	}
	if err := raft.VerifyLog(u.Data.At("log")); err != nil {
		return u.distrust("the log", err)
	}
	_ = u.Checkpoints.Scrub(ctx) // it reports its own failures, and the blocks must still be read
	return nil
}

// VerifyState is VerifyMaps for the state alone.
func (u *Upkeep) VerifyState() error { return u.distrust("the replicated state", u.KV.Verify()) }

// distrust ends the daemon because a part has rotted, which the next start rebuilds.
func (u *Upkeep) distrust(what string, err error) error {
	if errors.Is(err, fault.Corrupt) {
		u.Log.Error("a part of the data directory has rotted; the daemon restarts to rebuild it",
			"what", what, "err", err)
		u.Quit(fault.Because(what+" has rotted", fault.Corrupt, err))
	}
	return err
}
