package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	takeTimeout          = time.Minute
	failurePause         = time.Minute      // after a snapshot has failed, its schedule rests for failurePause
	failureEventInterval = time.Hour        // and causes no further event for this time
	overdueAfter         = 10 * time.Minute // a schedule is reported if a snapshot has been due for this time
)

// Scheduler takes and drops the snapshots of schedules. It runs on the leader.
type Scheduler struct {
	Taker   *Taker
	Members func() cluster.View
	Event   func(kind, text string, pairs ...any)
	Now     func() time.Time

	lastFailures map[meta.Ino]lastFailure
}

// lastFailure says when the snapshot of a schedule has last failed, and when an event has said so.
type lastFailure struct{ failedAt, reportedAt time.Time }

// Job returns the work of s for the runner.
func (s *Scheduler) Job() job.Job {
	return job.Job{
		Name:     "snapshots",
		Every:    time.Second,
		Begin:    s.begin,
		Step:     s.step,
		Pause:    time.Second,
		PauseMax: time.Minute,
		Failure:  "the schedules of snapshots are not kept",
	}
}

func (s *Scheduler) begin() { s.lastFailures = map[meta.Ino]lastFailure{} }

func (s *Scheduler) step(ctx context.Context) (job.StepResult, error) {
	var schedules []scheduleState
	err := s.Taker.withView(func(v *meta.StateView) (err error) {
		schedules, err = loadSchedules(v)
		return err
	})
	for _, p := range schedules {
		if !p.dirRemoved {
			err = errors.Join(err, s.applySchedule(ctx, p))
		}
	}
	if err != nil {
		return job.Retry, err
	}
	return job.Done, nil
}

// scheduleState is a schedule with its snapshots.
type scheduleState struct {
	meta.SnapshotSchedule
	dirRemoved bool // its directory
	snapshots  []meta.Snapshot
}

func loadSchedules(v *meta.StateView) (states []scheduleState, err error) {
	schedules, err := v.Schedules()
	if err != nil || len(schedules) == 0 {
		return nil, err
	}

	all, err := v.Snapshots()
	if err != nil {
		return nil, err
	}

	snapshotsByDir := map[meta.Ino][]meta.Snapshot{}
	for _, s := range all {
		if s.Scheduled {
			snapshotsByDir[s.Dir] = append(snapshotsByDir[s.Dir], s)
		}
	}

	for _, s := range schedules {
		p := scheduleState{SnapshotSchedule: s, snapshots: snapshotsByDir[s.Dir]}
		p.dirRemoved, err = IsRemoved(v, s.Dir)
		if err != nil {
			return nil, err
		}
		states = append(states, p)
	}
	return states, nil
}

// IsRemoved reports whether a directory has been removed.
func IsRemoved(v *meta.StateView, dir meta.Ino) (bool, error) {
	n, err := v.Stat(dir)
	if errors.Is(err, fault.NotExist) {
		return true, nil
	}
	return n.Nlink == 0, err
}

func (s *scheduleState) isDue(now time.Time) bool {
	at := meta.Time(now.UnixNano())
	if s.Time > at && s.Time == nextPeriod(s.Keep, at) { // see Remove; any other future time comes from a wrong clock
		return false
	}
	return len(s.snapshots) == 0 || isDue(s.Keep, s.snapshots[len(s.snapshots)-1].Time, at)
}

// Remove is Drop for a person. If s is the snapshot of the present period, its schedule rests until the next one,
// because a replacement would keep the files that the person is about to delete.
func (t *Taker) Remove(ctx context.Context, s meta.Snapshot, now time.Time) error {
	var schedules []meta.SnapshotSchedule
	err := t.withView(func(v *meta.StateView) (err error) {
		schedules, err = v.Schedules()
		return err
	})
	if err != nil {
		return err
	}

	at := meta.Time(now.UnixNano())
	for _, op := range schedules {
		if s.Scheduled && op.Dir == s.Dir && !isDue(op.Keep, s.Time, at) {
			op.Time = nextPeriod(op.Keep, at)
			_, _ = t.Apply(ctx, op) // the removal must work even so, as when the directory is gone
		}
	}
	return t.Drop(ctx, s)
}

// isOverdue reports whether s should have taken a snapshot a while ago.
func (s *scheduleState) isOverdue(now time.Time) bool {
	cutoff := now.Add(-overdueAfter)
	return !s.dirRemoved && s.Time < meta.Time(cutoff.UnixNano()) && s.isDue(now) && s.isDue(cutoff)
}

// applySchedule drops the snapshots that a schedule no longer keeps, and takes the one that is due. The next step drops
// the one that it replaces.
func (s *Scheduler) applySchedule(ctx context.Context, schedule scheduleState) error {
	if err := s.drop(ctx, expiredSnapshots(schedule.Keep, schedule.snapshots)); err != nil {
		return err
	}

	now := s.Now()
	failure := s.lastFailures[schedule.Dir]
	if !schedule.isDue(now) || now.Sub(failure.failedAt).Abs() < failurePause {
		return nil
	}

	takeCtx, cancel := context.WithTimeout(ctx, s.Taker.Stretch(takeTimeout))
	defer cancel()
	path := schedule.Path
	taken, err := s.Taker.take(takeCtx, s.Now, func(v *meta.StateView) (meta.TakeSnapshot, error) {
		currentPath, err := v.Path(schedule.Dir)
		if currentPath != "" {
			path = currentPath
		}
		return meta.TakeSnapshot{Dir: schedule.Dir, Path: path, Scheduled: true}, err
	})

	if job.Count(ctx, err) == nil || ctx.Err() != nil {
		delete(s.lastFailures, schedule.Dir)
		if missed := ExpectedPeers(s.Members(), taken.Missed); err == nil && len(missed) > 0 {
			s.Event("snapshot incomplete", fmt.Sprintf("the scheduled snapshot %s may lack the newest changes of %s",
				ID(taken.Snapshot), strings.Join(missed, ", ")))
		}
		return nil
	}

	failure.failedAt = now
	if now.Sub(failure.reportedAt).Abs() >= failureEventInterval {
		failure.reportedAt = now
		s.Event("snapshot failed", fmt.Sprintf("a scheduled snapshot was not taken: %v", fault.KindOf(err)))
	}
	s.lastFailures[schedule.Dir] = failure
	return fault.Wrap(fmt.Sprintf("snapshot of %q", path), err)
}

func (s *Scheduler) drop(ctx context.Context, list []meta.Snapshot) error {
	for _, x := range list {
		if err := s.Taker.Drop(ctx, x); err != nil && !errors.Is(err, fault.NotExist) {
			return err
		}
	}
	return nil
}

// ExpectedPeers returns those of the missed peers that are worth an event. Optional peers are not. Nor are peers that
// are away, such as a closed laptop: a long absence has its own event.
func ExpectedPeers(v cluster.View, missed []string) []string {
	return slices.DeleteFunc(slices.Clone(missed), func(name string) bool {
		return slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool {
			return p.Name == name && (p.Optional() || p.Seen != cluster.Alive)
		})
	})
}
