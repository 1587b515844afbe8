package backups

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/admin"
	"dfs/net/fault"
)

const (
	// AtLayout is the form of admin.BackupRules.At.
	AtLayout = "15:04"
	// RunsSuffix ends the name of the file in which the runs of a schedule list their snapshots.
	RunsSuffix = ".runs"

	rulesSuffix = ".rules"
	day         = 24 * time.Hour
)

// CheckRules returns an error unless the rules fit a schedule with that interval.
func CheckRules(r admin.BackupRules, interval time.Duration) error {
	bad := func(problem string) error {
		return fault.Advise(fault.New("backup", fault.Invalid, "%s", problem), "--every 24h --at 03:00 --keep 30")
	}
	switch _, err := time.Parse(AtLayout, r.At); {
	case r.Keep < 0, r.At != "" && err != nil:
		return bad("the time of day or the retention is not understood")
	case interval == 0 && (r.At != "" || r.Keep > 0):
		return bad("--at and --keep need a schedule")
	case r.At != "" && interval%day != 0:
		return bad("the time of day " + r.At + " needs an interval of whole days; --at off ends it")
	}
	return nil
}

// rules returns the rules of a schedule of this peer. If they cannot be read, the schedule runs and keeps everything.
func (s SecretStore) rules(id string) (r admin.BackupRules) {
	raw, err := os.ReadFile(filepath.Join(s.Data, Folder, id+rulesSuffix))
	if err != nil || json.Unmarshal(raw, &r) != nil {
		return admin.BackupRules{}
	}
	return r
}

func (s SecretStore) saveRules(id string, r admin.BackupRules) error {
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return disk.Replace(filepath.Join(s.Data, Folder), id+rulesSuffix, raw)
}

// pauseRetention stops the retention of a schedule until a person resumes it.
func (reg *PlanRegistry) pauseRetention(id, cause string) error {
	reg.changeMu.Lock()
	defer reg.changeMu.Unlock()
	r := reg.Secrets.rules(id)
	if r.Keep == 0 || r.Paused != "" {
		return nil
	}
	r.Paused = admin.Printable(cause)
	reg.Event(eventNotThinned, fmt.Sprintf("backup %s removes no old runs, because %s; see dfsctl backup list", id,
		r.Paused))
	return reg.Secrets.saveRules(id, r)
}

const eventNotThinned = "backup not thinned"

// nextDueAfter returns when the run after one at the given time is due. A time of day only brings that forward, so
// peers that do not know it can still tell when the backup is overdue.
func nextDueAfter(last time.Time, interval time.Duration, timeOfDay string) time.Time {
	hour, err := time.Parse(AtLayout, timeOfDay)
	if err != nil || interval%day != 0 {
		return last.Add(interval)
	}
	slot := func(days int) time.Time {
		return time.Date(last.Year(), last.Month(), last.Day()+days, hour.Hour(), hour.Minute(), 0, 0, last.Location())
	}
	first := 0 // the first slot after the last run; summer time can move a slot into the day before
	for !slot(first).After(last) {
		first++
	}
	return slot(first + int(interval/day) - 1)
}
