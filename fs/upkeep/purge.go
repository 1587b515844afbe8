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
	purgePauseFirst = 2 * time.Second  // first pause between attempts, while deleted blocks are being compacted
	purgePauseMax   = 10 * time.Minute // longest pause
)

// PurgedFile records the last encryption run after which this peer's block store was purged of plaintext.
const PurgedFile = "encrypted.json"

type plaintextPurgedMarker struct {
	Schema int   `json:"schema"`
	Began  int64 `json:"began"` // start time of the encryption run, as recorded in the log
}

// plaintextPurger removes the plaintext of deleted data from this peer's block store and journal, once the cluster has
// encrypted its files. It also checks the rest of the data directory for plaintext, and sets Encrypted accordingly.
type plaintextPurger struct {
	*StoreMaintainer
	mount *drive.Mount

	// used only by run
	lastPurgedRun int64         // start time of the last encryption run that was followed by a purge
	retryPause    time.Duration // current backoff between attempts
	nextAttemptAt time.Duration // in terms of clock.Boot
}

func (p *plaintextPurger) run(ctx context.Context) (err error) {
	p.lastPurgedRun, err = p.load()
	if err != nil {
		return err
	}
	for restEncrypted := false; ; {
		restEncrypted = restEncrypted || p.isRestEncrypted() // never reverts
		if run, err := p.encryption(); err == nil {          // fails while the state is being fetched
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

// purge tries to purge the block store after the encryption run that began at runStart, unless it is backing off.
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

// isRestEncrypted reports whether everything outside the block store is encrypted: the state, its checkpoint, the log,
// the journal and task data. It purges the journal first.
func (p *plaintextPurger) isRestEncrypted() bool {
	if !p.Data.Cipher.Enabled() {
		return false
	}
	if j := p.mount.Journal; j != nil {
		left, err := j.Purge()
		if err != nil {
			p.Log.Warn("cannot remove plain records from the journal", "err", err)
		}
		if left || !p.mount.Early.Replayed() { // the previous daemon's journal remains until it is replayed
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
		return 0, nil // a corrupt file only causes another purge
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
