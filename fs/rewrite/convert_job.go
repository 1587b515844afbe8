package rewrite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/blockstore"
	"dfs/cluster/job"
	"dfs/cluster/striping"
	"dfs/fs/meta"
	"dfs/net/clock"
	"dfs/net/fault"
)

const (
	convertRate       = 32 << 20    // bytes/s of the background walk
	requestRate       = 256 << 20   // bytes/s of requested conversions
	convertRetryPause = time.Second // pause between attempts, because commits reach the disk with a delay
	convertTries      = 100         // attempts without progress after which the rest is left to the walk
	packTries         = 5           // likewise, if only small files remain to be packed
	// A request ignores data that is written after it, or it would never finish in a busy directory. clockSkewMax
	// allows for a writer whose clock is ahead.
	clockSkewMax      = time.Minute
	queuedRequestsMax = 64 // limits both the queued and the remembered requests
)

// convertJob converts idle files to their layouts, and packs small ones.
func (j *Jobs) convertJob() job.Job {
	quietPeriod := cmp.Or(j.opts.ConvertAfter, striping.QuietTime)
	var from blockstore.Span
	return job.Job{
		Name:    "conversion",
		Every:   min(max(quietPeriod/4, job.ShortInterval), striping.WalkInterval),
		Step:    func(ctx context.Context) (job.StepResult, error) { return j.convertAll(ctx, quietPeriod, &from) },
		Failure: "files are not stored as their layouts ask yet",
	}
}

// convertAll is one step of convertJob. It advances from, see ConvertOptions.From.
func (j *Jobs) convertAll(
	ctx context.Context, quietPeriod time.Duration, from *blockstore.Span,
) (job.StepResult, error) {
	began := time.Now()
	if dirs, err := j.rewriter.Relayout(ctx); dirs > 0 || (err != nil && ctx.Err() == nil) {
		j.log.Info("files and directories got the new layouts of the directories above them", "directories", dirs,
			"err", err)
	}

	var result ConvertResult
	var err error
	for backoff, again := (spaceBackoff{}), true; again; {
		earlier := result
		result, err = j.rewriter.Convert(ctx,
			ConvertOptions{
				Before:  began.Add(-quietPeriod),
				Rate:    convertRate,
				Changes: &j.Changes,
				From:    *from,
			})
		again = backoff.awaitRetry(ctx, result, errors.Join(err, result.Err))
		result.Bytes += earlier.Bytes
		result.Stripes += earlier.Stripes
		result.Packed += earlier.Packed
	}

	*from = result.Next
	if result.HasPlaintext {
		j.ReportPlainData(ctx)
	}
	if result.Bytes > 0 {
		took := time.Since(began).Round(time.Millisecond)
		j.log.Info("converted files to their layouts", "stripes", result.Stripes, "bytes", result.Bytes, "took", took)
	}
	if result.Packed > 0 {
		j.log.Info("packed small files", "pieces", result.Packed)
	}

	err = errors.Join(err, result.Err)
	switch {
	case err != nil:
		return job.More, fmt.Errorf("%d pieces: %w", result.Left, err)
	case result.HasRecent || result.MayPackLater || result.Partial() || result.Left+result.GoalsUpdated > 0:
		return job.More, nil
	}
	return job.Done, nil
}

// ConvertStatus is the progress of a conversion that a user has requested.
type ConvertStatus struct {
	Path    string
	Running bool
	Files   int
	Bytes   int64
	Stripes int
	Packed  int
	Left    int
	Note    string // why some pieces were not converted
}

type convertRequest struct {
	ConvertStatus // guarded by Jobs.mu
	files         []meta.Ino
}

// RequestConversion queues the conversion of a directory's files on this peer. It fails if the queue is full.
func (j *Jobs) RequestConversion(path string, files []meta.Ino) (ConvertStatus, error) {
	begun := ConvertStatus{Path: path, Running: true, Files: len(files)}
	r := &convertRequest{begun, files}
	select {
	case j.pendingRequests <- r:
	default:
		return ConvertStatus{}, fault.New("convert", fault.Busy, "%d conversions wait", queuedRequestsMax)
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.recentRequests = append(j.recentRequests, r)
	if len(j.recentRequests) > queuedRequestsMax {
		j.recentRequests = j.recentRequests[1:]
	}
	return begun, nil
}

// ConversionStatus returns the progress of a directory's last request.
func (j *Jobs) ConversionStatus(path string) (ConvertStatus, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := len(j.recentRequests) - 1; i >= 0; i-- {
		if j.recentRequests[i].Path == path {
			return j.recentRequests[i].ConvertStatus, nil
		}
	}
	return ConvertStatus{}, fault.New("convert", fault.NotExist, "%s was not converted since this peer started", path)
}

// requestsJob runs the requested conversions one at a time.
func (j *Jobs) requestsJob() job.Job {
	return job.Job{
		Name:      "requested conversions",
		EveryPeer: true,
		Step: func(ctx context.Context) (job.StepResult, error) {
			select {
			case <-ctx.Done():
			case r := <-j.pendingRequests:
				j.convertNow(ctx, r)
			}
			return job.Done, nil
		},
	}
}

// convertNow converts files until none are left, or no progress is possible.
func (j *Jobs) convertNow(ctx context.Context, r *convertRequest) {
	before := time.Now().Add(clockSkewMax)
	lastUnderReplicated := 0
	var backoff spaceBackoff
	var from blockstore.Span
	for idleTries := 0; ; idleTries++ {
		result, err := j.rewriter.Convert(ctx,
			ConvertOptions{Before: before, Rate: requestRate, Files: r.files, From: from})
		err = errors.Join(err, result.Err)

		more := result.HasRecent || result.Left+result.GoalsUpdated+result.UnderReplicated > 0
		if !more && err == nil && result.Partial() {
			from = result.Next
			more = true
			idleTries = 0
		}
		if result.Bytes > 0 || result.GoalsUpdated > 0 || result.UnderReplicated < lastUnderReplicated {
			idleTries = 0
		}

		lastUnderReplicated = result.UnderReplicated
		outOfSpace := !backoff.awaitRetry(ctx, result, err) && errors.Is(err, fault.NoSpace)
		giveUp := outOfSpace || idleTries >= convertTries

		j.mu.Lock()
		r.Bytes += result.Bytes
		r.Stripes += result.Stripes
		r.Packed += result.Packed
		r.Left = result.Left + result.UnderReplicated
		r.Note = ""
		switch {
		case err != nil:
			r.Note = fault.Text(err)
		case result.UnderReplicated > 0:
			r.Note = "more copies are still being made"
		case more && giveUp:
			r.Note = "some files are being written; they follow once they are left alone"
		case result.MayPackLater && idleTries >= packTries:
			r.Note = "some small files are not packed yet; the leader packs them later"
		}
		r.Running = (more || (result.MayPackLater && idleTries < packTries)) && !giveUp && ctx.Err() == nil
		running := r.Running
		j.mu.Unlock()

		if !running {
			return
		}
		clock.Sleep(ctx, convertRetryPause)
	}
}
