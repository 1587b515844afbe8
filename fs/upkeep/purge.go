package upkeep

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

const (
	purgePauseFirst = 2 * time.Second  // first pause between two attempts: deleted blocks are still being compacted
	purgePauseMax   = 10 * time.Minute // longest pause
)

// PurgedFile records for which run of the encryption this peer's blocks have nothing plain any more.
const PurgedFile = "encrypted.json"

type plaintextPurgedMarker struct {
	Schema int   `json:"schema"`
	Began  int64 `json:"began"` // of the run, as in the log
}

// plaintextPurger removes plain bytes of deleted data from this peer's blocks and journal, once the cluster has
// encrypted its files. It also finds out whether the other parts of the data directory have anything plain left.
type plaintextPurger struct {
	*StoreMaintainer
	mount *drive.Mount

	// used only by run
	lastPurgedRun int64         // the last run after which the blocks were purged
	retryPause    time.Duration // between two attempts to purge them
	nextAttemptAt time.Duration // by clock.Boot: time of the next attempt
}

func (p *plaintextPurger) run(ctx context.Context) (err error) {
	p.lastPurgedRun, err = p.load()
	if err != nil {
		return err
	}
	for restEncrypted := false; ; {
		restEncrypted = restEncrypted || p.isRestEncrypted() // it stays so
		if run, err := p.encryption(); err == nil {          // else the state is being fetched
			purged := run.Began == 0 || run.Began == p.lastPurgedRun
			p.Encrypted.Store(restEncrypted && purged)
			if !purged && !run.IsRunning() {
				if err := p.purge(ctx, run.Began); err != nil {
					return err
				}
			}
		}
		if !clock.Sleep(ctx, purgePauseFirst) {
			return nil
		}
	}
}

// purge makes an attempt to purge the blocks after a run, if one is due.
func (p *plaintextPurger) purge(ctx context.Context, runStart int64) error {
	if clock.Boot() < p.nextAttemptAt {
		return nil
	}
	if left, err := p.Blocks.Purge(ctx); err != nil || left > 0 {
		if err != nil && ctx.Err() == nil {
			p.Log.Warn("cannot remove the plain bytes of deleted data", "err", err)
		}
		p.retryPause = min(max(2*p.retryPause, purgePauseFirst), purgePauseMax)
		p.nextAttemptAt = clock.Boot() + p.retryPause
		return nil
	}
	p.lastPurgedRun = runStart
	p.retryPause = 0
	p.Log.Info("this peer's disk has no plain contents of files any more")
	return p.save(runStart)
}

// isRestEncrypted reports whether nothing is plain in the state, its checkpoint, the log, the journal and the data
// of tasks.
func (p *plaintextPurger) isRestEncrypted() bool {
	if !p.Data.Cipher.Enabled() {
		return false
	}
	if j := p.mount.Journal; j != nil {
		left, err := j.Purge()
		if err != nil {
			p.Log.Warn("cannot remove plain records from the journal", "err", err)
		}
		if left || !p.mount.Early.Replayed() { // the last daemon's files stay until then
			return false
		}
	}
	_, tasksErr := os.Stat(p.Data.PartPath("tasks"))
	_, markErr := os.Stat(filepath.Join(p.Data.PartPath("tasks"), p.TasksEncryptedFile))
	return p.KV.Encrypted() && p.Checkpoints.Encrypted() && p.Store.Group.Encrypted() &&
		(markErr == nil || errors.Is(tasksErr, fs.ErrNotExist))
}

func (p *plaintextPurger) encryption() (run state.EncryptionProgress, err error) {
	err = p.Store.ReadFacts(func(v state.View) (err error) {
		run, err = v.Encryption()
		return err
	})
	return run, err
}

func (p *plaintextPurger) load() (began int64, err error) {
	text, err := os.ReadFile(p.Data.PartPath(PurgedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	var marker plaintextPurgedMarker
	if err == nil && json.Unmarshal(text, &marker) != nil {
		return 0, nil // it looks again
	}
	return marker.Began, oserr.Wrap("data directory", err)
}

func (p *plaintextPurger) save(began int64) error {
	text, err := json.Marshal(plaintextPurgedMarker{Schema: 1, Began: began})
	if err == nil {
		err = disk.Replace(p.Data.Path, PurgedFile, append(text, '\n'))
	}
	return fault.Wrap("data directory", err)
}
