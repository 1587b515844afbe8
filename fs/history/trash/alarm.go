package trash

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/job"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

const (
	lowSpaceDivisor    = 10 // a peer is nearly full with less than this part of its room
	remindAfter        = 24 * time.Hour
	shortageEndsAfter  = 10 * time.Minute // a shortage that comes back sooner is still the same one
	failedSaveInterval = time.Minute      // between two events about failed saves
)

// lowSpaceWarning is the kind of an event, and the beginning of its text.
type lowSpaceWarning struct{ kind, text string }

var (
	warnNearlyFull = lowSpaceWarning{"drive nearly full",
		"the drive is nearly full, and writes fail once it is full"}
	warnNoRoomForCopies = lowSpaceWarning{"no room", "a repair or a drain has no space for its copies"}
	warnNoRoomForNames  = lowSpaceWarning{"no room", "the metadata disks have no space for new files"}
)

// SpaceAlarm tells people when they must make room, and how. All exported fields are required.
type SpaceAlarm struct {
	View    func() (*meta.StateView, error)
	Members func() cluster.View
	Cramped func() bool // see Purger
	Size    *SizeEstimator
	Event   func(kind, text string, pairs ...any)

	previousWarnings       []lowSpaceWarning // of the step before
	lastSeenAt, reportedAt map[lowSpaceWarning]time.Time

	reportedFailedSaves map[meta.Ino]bool // the files whose failed saves were reported
	failedSaveEventAt   time.Time         // of the last such event
}

// Job returns the work of a for the runner.
func (a *SpaceAlarm) Job() job.Job {
	a.lastSeenAt = map[lowSpaceWarning]time.Time{}
	a.reportedAt = map[lowSpaceWarning]time.Time{}
	return job.Job{
		Name:     "alerts about room",
		Every:    time.Second,
		PauseMax: time.Minute,
		Step:     a.step,
		Failure:  "the drive's free space is not known",
	}
}

// step reports the shortages that it finds twice in a row, because the reports of the peers lag behind the state.
func (a *SpaceAlarm) step(ctx context.Context) (job.StepResult, error) {
	v, err := a.View()
	if err != nil {
		return job.Done, nil // the state is being fetched
	}
	defer v.Close()

	members := a.Members()
	now := time.Now()
	warnings := a.Size.shortages(v, members, a.Cramped())
	lacks, err := a.Size.lacksRoomForCopies(v, members)
	if lacks {
		warnings = append(warnings, warnNoRoomForCopies)
	}

	maps.DeleteFunc(a.reportedAt, func(s lowSpaceWarning, at time.Time) bool {
		return now.Sub(at) >= remindAfter || now.Sub(a.lastSeenAt[s]) >= shortageEndsAfter
	})
	for _, s := range warnings {
		a.lastSeenAt[s] = now
		if a.reportedAt[s].IsZero() && slices.Contains(a.previousWarnings, s) {
			a.reportedAt[s] = now
			a.Event(s.kind, s.advice(v))
			err = job.Count(ctx, err)
		}
	}

	a.previousWarnings = warnings
	return job.Fruitless, cmp.Or(err, a.reportFailedSaves(v, now)) // during a repair, a step reads all shared blocks
}

// reportFailedSaves counts the files with held versions, if there is a new one. Like advice, it names no path.
func (a *SpaceAlarm) reportFailedSaves(v *meta.StateView, now time.Time) error {
	if now.Sub(a.failedSaveEventAt) < failedSaveInterval {
		return nil
	}
	saves, err := v.FailedSaves()
	if err != nil {
		return err
	}

	hasNew := false
	failed := map[meta.Ino]bool{}
	for _, s := range saves {
		failed[s.File.Ino] = true
		hasNew = hasNew || !a.reportedFailedSaves[s.File.Ino]
	}
	a.reportedFailedSaves = failed
	if !hasNew {
		return nil
	}

	a.failedSaveEventAt = now
	files := "1 file"
	if len(saves) > 1 {
		files = fmt.Sprint(len(saves), " files")
	}
	a.Event("save failed", "the trash holds the old contents of "+files+" after a failed save; "+
		"next: dfsctl restore FILE --id ID, as dfsctl status shows it")
	return nil
}

// IsFull reports whether new names or an extent with the root's layout have no room, even if the trash gives way.
func (s *SizeEstimator) IsFull(v *meta.StateView, members cluster.View, metadataFull bool) bool {
	root, err := v.Stat(meta.Root)
	oneExtent := func(*cluster.Peer) int64 { return extentBytes }
	return metadataFull || (err == nil && isFull(s.AsFree(members, v), root.Layout, oneExtent))
}

// ShortageNote describes the shortage that concerns writes now, and how to end it, or returns "".
func (s *SizeEstimator) ShortageNote(v *meta.StateView, members cluster.View, metadataFull bool) string {
	if !metadataFull && s.IsFull(v, members, false) {
		return lowSpaceWarning{text: "writes fail until space is freed"}.advice(v)
	}
	if found := s.shortages(v, members, metadataFull); len(found) > 0 {
		return found[0].advice(v)
	}
	return ""
}

// shortages returns those that concern writes, the worst first. The spare trash counts as free.
func (s *SizeEstimator) shortages(
	v *meta.StateView, members cluster.View, metadataFull bool,
) (found []lowSpaceWarning) {
	if metadataFull {
		found = append(found, warnNoRoomForNames)
	}
	low := func(p *cluster.Peer) int64 { return max((p.Capacity-p.Reserve)/lowSpaceDivisor, extentBytes) }
	members = s.AsFree(members, v)
	schedules, _ := v.Schedules() // their directories may need more copies than the root
	for _, schedule := range append(schedules, meta.SnapshotSchedule{Dir: meta.Root}) {
		if dir, err := v.Stat(schedule.Dir); err == nil && isFull(members, dir.Layout, low) {
			return append(found, warnNearlyFull)
		}
	}
	return found
}

// lacksRoomForCopies predicts whether missing copies will find their peers full. Repair itself may need hours to get
// that far.
func (s *SizeEstimator) lacksRoomForCopies(v *meta.StateView, members cluster.View) (bool, error) {
	if sum, err := v.Safety(); err != nil || sum.Repairable.Extents == 0 {
		return false, err
	}
	f, err := v.NewFreeingForecast(nil)
	if err = cmp.Or(err, f.CountMissing(placement.RedundancyCheckerFor(members))); err != nil {
		return false, err
	}
	if isSettled(members) { // only then does the trash give way to a repair
		members = s.AsFree(members, v)
	}
	_, left := placement.SimulateRepair(members, f.Missing)
	return slices.ContainsFunc(left, func(m placement.RepairSpaceDemand) bool { return m.Pieces <= len(m.To) }), nil
}

// advice adds the ways to make room to the text. It names no path, because hooks send it to other services.
func (s lowSpaceWarning) advice(v *meta.StateView) string {
	text := s.text + "; next: "
	open, _ := OpenFiles(v)
	var openBytes int64
	for _, f := range open {
		openBytes += f.Bytes()
	}
	if openBytes >= extentBytes {
		text += "stop the programs that keep " + cluster.FormatBytes(openBytes) +
			" of deleted files open (dfsctl status names the files); or "
	}

	text += "delete files, then dfsctl trash empty"
	if all, _ := v.Snapshots(); len(all) > 0 { // last, because a new snapshot would keep the files again
		text += ", then dfsctl snapshot remove DIR NAME... for all that still keep them (dfsctl snapshot list)"
	}
	if schedules, _ := v.Schedules(); len(schedules) > 0 {
		text += "; dfsctl snapshot exclude DIR leaves a busy directory out of later snapshots"
	}
	text += "; or "
	if s == warnNoRoomForNames {
		return text + "free these disks of other data"
	}
	return text + "dfsctl disk add; dfsctl quota list --history shows who fills the drive"
}
