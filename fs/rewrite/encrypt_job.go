package rewrite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const encryptReportInterval = 2 * time.Second // interval at which progress is recorded in the log

// encryptJob encrypts data that was stored before the cluster had a data key. It is idle unless a run has been started.
func (j *Jobs) encryptJob() job.Job {
	return job.Job{
		Name:     "encryption",
		Every:    time.Second,
		Pause:    time.Second,
		PauseMax: time.Minute,
		Step:     j.encrypt,
		Failure:  "not all data could be encrypted yet",
	}
}

// Encryption returns the progress of the current or last run, and the number of data keys.
func (j *Jobs) Encryption() (run state.EncryptionProgress, keys int, err error) {
	run, err = readFact(j, func(v state.View) (state.EncryptionProgress, error) {
		all, err := v.DataKeys()
		keys = len(all)
		if err != nil {
			return state.EncryptionProgress{}, err
		}
		return v.Encryption()
	})
	return run, keys, err
}

// BeginEncryption starts a run, which the leader's encryptJob carries out.
func (j *Jobs) BeginEncryption(ctx context.Context) error {
	return j.recordFact(ctx,
		state.SetEncryptionProgress{EncryptionProgress: state.EncryptionProgress{
			Began: time.Now().UnixNano(),
			Left:  -1,
		}})
}

// ReportPlainData starts a run if the cluster has a key and none is in progress. Plaintext can appear after a run if a
// peer wrote it before learning of the key.
func (j *Jobs) ReportPlainData(ctx context.Context) {
	run, keys, err := j.Encryption()
	if err == nil && keys > 0 && !run.IsRunning() {
		err = j.BeginEncryption(ctx)
	}
	if err != nil && ctx.Err() == nil {
		j.log.Warn("some data is not encrypted yet", "err", err)
	}
}

// encrypt is one step of encryptJob. It runs one walk, or ends the run if no plaintext is left.
func (j *Jobs) encrypt(ctx context.Context) (job.StepResult, error) {
	run, _, err := j.Encryption()
	if err != nil || !run.IsRunning() {
		return job.Done, err
	}
	record := func() error { return j.recordFact(ctx, state.SetEncryptionProgress{EncryptionProgress: run}) }
	run.Left, err = j.rewriter.PlainBytes(ctx)
	if err != nil {
		return job.Retry, err
	}

	if run.Left == 0 {
		run.Ended = time.Now().UnixNano()
		run.Note = ""
	}
	if err := record(); err != nil {
		return job.Retry, err
	}

	if run.Left == 0 {
		if run.Done > 0 {
			took := time.Duration(run.Ended - run.Began).Round(time.Second)
			j.opts.Event("encryption done", fmt.Sprintf("%s were encrypted in %v", cluster.FormatBytes(run.Done), took))
		}
		return job.Done, nil
	}

	report := job.Reporter(encryptReportInterval, record)
	result, err := j.rewriter.Encrypt(ctx, EncryptOptions{BeforeBatch: ctx.Err, AfterBatch: func(bytes int64) {
		run.Done += bytes
		run.Left = max(0, run.Left-bytes)
		report()
	}})

	run.Note = ""
	err = errors.Join(err, result.Err)
	if err != nil {
		run.Note = fault.Text(err)
	}
	return job.Retry, cmp.Or(err, record())
}
