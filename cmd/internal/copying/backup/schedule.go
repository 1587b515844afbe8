package backup

import (
	"context"
	"strconv"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/cli/human"
	"dfs/net/clock"
	"dfs/net/fault"
)

// ParseAt reads the value of Job.At.
func ParseAt(text string) (*string, error) {
	if human.IsOff(text) {
		return new(""), nil
	}
	at, err := human.ParseTimeOfDay(text)
	return new(clock.TimeOfDayText(at)), err
}

// ParseKeep reads the value of Job.Keep. It refuses 0, off and none, which could mean nothing or everything.
func ParseKeep(text string) (*int, error) {
	word := strings.ToLower(strings.TrimSpace(text))
	if word == "forever" || word == "all" {
		return new(0), nil
	}
	n, err := strconv.Atoi(word)
	if err != nil || n < 1 || n > KeepMax {
		return nil, fault.New("--keep", fault.Invalid, "%q: write a number of runs from 1 to %d, or forever", text,
			KeepMax)
	}
	return &n, nil
}

// planSchedule joins the requested changes with the stored schedule. Afterwards Every is nil only if nothing changes.
func (r *backupRun) planSchedule(stored admin.Backup) error {
	rules := &r.result.BackupRules
	if r.Every == nil || *r.Every > 0 {
		*rules = stored.BackupRules
	}
	if r.At != nil {
		rules.At = *r.At
	}
	if r.Keep != nil {
		rules.Keep = *r.Keep
	}
	if r.Resume || rules.Keep == 0 {
		rules.Paused = ""
	}
	if r.Every == nil && r.At == nil && r.Keep == nil && !r.Resume {
		return nil
	}
	if r.Every == nil {
		r.Every = new(time.Duration(stored.EverySeconds * float64(time.Second)))
	}
	r.newSchedule = stored.EverySeconds == 0
	return backups.CheckRules(*rules, *r.Every)
}

// storeSchedule tells the cluster of a new backup, or of a changed schedule.
func (r *backupRun) storeSchedule(ctx context.Context) error {
	if r.knownToCluster.Load() && r.Every == nil {
		return nil
	}
	plan := admin.BackupPlan{Path: r.result.Path, Repository: r.result.Repository, Rules: r.result.BackupRules}
	if r.Every != nil && *r.Every > 0 {
		plan.Every = *r.Every
		plan.Access = r.restic.access
	}
	b, err := r.Client.SetBackup(ctx, plan)
	if err != nil {
		return err
	}
	r.knownToCluster.Store(true)
	r.result.EverySeconds = b.EverySeconds
	return nil
}
