package driveadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"dfs/blockstore"
	"dfs/cluster/job"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	nearlyFullPercent = 90
	lowUsePercent     = 80             // below this, a quota may be reported again
	quotaEventPause   = 24 * time.Hour // between two events of one kind about one quota

	// quotaCheckInterval also limits the rate of events, because a check raises at most one.
	quotaCheckInterval = 2 * time.Second

	// A write that does not fit is refused whole, so the use stops short of the limit by up to this size.
	largestWriteBytes = 1 << 20
)

// QuotaMonitor raises events about directory quotas that are full or nearly full. It runs on the leader, and keeps its
// whole memory in the replicated state, so another leader continues without repeating an event. All fields are
// required.
type QuotaMonitor struct {
	Self  cluster.PeerID
	Store *drive.MetaStore
	Now   func() time.Time
}

// Job returns the work of m for the runner.
func (m *QuotaMonitor) Job() job.Job {
	return job.Job{
		Name:     "alerts about quotas",
		Every:    quotaCheckInterval,
		Pause:    quotaCheckInterval / 2,
		PauseMax: time.Minute,
		Step:     m.step,
		Failure:  "cannot check whether quotas are full",
	}
}

func (m *QuotaMonitor) step(ctx context.Context) (job.StepResult, error) {
	if m.Store.Machine.Level() < level.Level28 {
		return job.Done, nil
	}

	var alarms map[uint64]state.QuotaAlarm
	err := m.Store.ReadFacts(func(v state.View) (err error) {
		alarms, err = v.QuotaAlarms()
		return err
	})
	if err != nil {
		return job.Retry, err
	}
	quotas, err := readQuotas(m.Store)
	if err != nil {
		return job.Retry, err
	}

	for _, change := range quotaAlarmChanges(quotas, alarms, m.Now()) {
		change.Event.Peer = m.Self
		_, err := m.Store.Propose(ctx, change)
		if errors.Is(err, fault.Conflict) { // an earlier proposal has reached the log late
			continue
		}
		if job.Count(ctx, err) != nil {
			return job.Retry, err
		}
		if change.Event.Kind != "" { // the other peers log it when they read it from the state
			m.Store.Log.Warn("event", "kind", change.Event.Kind, "text", change.Event.Text)
		}
	}
	return job.Fruitless, nil
}

// quotaAlarmChanges returns the changes that are due, with at most one event.
func quotaAlarmChanges(
	quotas []meta.Quota, alarms map[uint64]state.QuotaAlarm, now time.Time,
) (changes []state.SetQuotaAlarm) {
	hasEvent := false
	withoutQuota := maps.Clone(alarms)
	for _, q := range quotas {
		change := state.SetQuotaAlarm{Dir: uint64(q.Dir), Old: alarms[uint64(q.Dir)]}
		delete(withoutQuota, change.Dir)

		stage, use := quotaStage(q)
		switch {
		case !isUsed(q.Bytes, q.MaxBytes, lowUsePercent) && !isUsed(q.Files, q.MaxFiles, lowUsePercent):
			change.New = resetAlarm(change.Old, now)
		case !hasEvent && isEventDue(change.Old, stage, now):
			change.New = raiseAlarm(change.Old, stage, now)
			change.Event = quotaEvent(q.Dir, stage, use, now)
			hasEvent = true
		default:
			continue
		}
		if change.New != change.Old {
			changes = append(changes, change)
		}
	}

	for dir, old := range withoutQuota {
		if reset := resetAlarm(old, now); reset != old {
			changes = append(changes, state.SetQuotaAlarm{Dir: dir, Old: old, New: reset})
		}
	}
	return changes
}

// quotaStage returns the stage of the fuller limit of q, and describes its use.
func quotaStage(q meta.Quota) (stage state.QuotaStage, use string) {
	bytes := limitStage(q.Bytes, q.MaxBytes, max(blockstore.Size, min(largestWriteBytes, q.MaxBytes/100)))
	files := limitStage(q.Files, q.MaxFiles, 1)
	if files > bytes {
		return files, fmt.Sprintf("%d of %d files", q.Files, q.MaxFiles)
	}
	return bytes, cluster.FormatBytes(q.Bytes) + " of " + cluster.FormatBytes(q.MaxBytes)
}

// limitStage returns the stage of one limit, which is full if less than freeMin is left.
func limitStage(used, limit, freeMin int64) state.QuotaStage {
	switch {
	case !isUsed(used, limit, nearlyFullPercent):
		return state.QuotaHasSpace
	case limit-used < freeMin:
		return state.QuotaFull
	}
	return state.QuotaNearlyFull
}

// isUsed reports whether a share of a limit is used. An empty directory with the limit 0 needs no attention.
func isUsed(used, limit int64, percent float64) bool {
	return used > 0 && reachesPercent(used, limit, percent)
}

func isEventDue(alarm state.QuotaAlarm, stage state.QuotaStage, now time.Time) bool {
	lastEventAt := alarm.NearlyFullAt
	if stage == state.QuotaFull {
		lastEventAt = alarm.FullAt
	}
	return stage > alarm.Reported && !isRecentEvent(lastEventAt, now)
}

// isRecentEvent tolerates a time in the future, which a leader with a wrong clock may have recorded.
func isRecentEvent(at int64, now time.Time) bool {
	return at != 0 && now.Sub(time.Unix(0, at)).Abs() < quotaEventPause
}

// raiseAlarm records an event. One about a full quota also stands for "nearly full".
func raiseAlarm(alarm state.QuotaAlarm, stage state.QuotaStage, now time.Time) state.QuotaAlarm {
	alarm.Reported = stage
	alarm.NearlyFullAt = now.UnixNano()
	if stage == state.QuotaFull {
		alarm.FullAt = now.UnixNano()
	}
	return alarm
}

// resetAlarm allows new events. It keeps the times of the last ones for as long as they matter.
func resetAlarm(alarm state.QuotaAlarm, now time.Time) state.QuotaAlarm {
	if !isRecentEvent(alarm.NearlyFullAt, now) && !isRecentEvent(alarm.FullAt, now) {
		return state.QuotaAlarm{}
	}
	alarm.Reported = state.QuotaHasSpace
	return alarm
}

// quotaEvent names no path, because all users can read events, and hooks send them to other services.
func quotaEvent(dir meta.Ino, stage state.QuotaStage, use string, now time.Time) state.ClusterEventNotice {
	condition := "nearly full"
	if stage == state.QuotaFull {
		condition = "full"
	}
	return state.ClusterEventNotice{
		Time: now.UnixNano(),
		Kind: "quota " + condition,
		Text: fmt.Sprintf("the quota of the directory with inode %d is %s (%s); next: dfsctl quota list shows the "+
			"directory; delete files there, or raise the limit", dir, condition, use),
	}
}
