// Package backups keeps the records of backups: their schedules and results in the replicated state, and the secrets of
// this peer's schedules on its own disk. Every peer judges from the records whether a backup is overdue.
//
// It starts no program. cmd/internal/copying/backup makes the backups, and reports through the control socket.
package backups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Limits of the time between two scheduled runs.
const (
	IntervalMin = time.Second
	IntervalMax = 366 * 24 * time.Hour
)

const (
	progressTTL    = 10 * time.Second // a run without a report for this time has died
	checkInterval  = 5 * time.Second
	proposeTimeout = 30 * time.Second
	// doneEventIntervalMin is the shortest schedule whose good runs are all events. Shorter ones would flood the list.
	doneEventIntervalMin = time.Hour
)

// PlanRegistry keeps the records of backups, as an admin.BackupHandler. Set its fields before use.
type PlanRegistry struct {
	Self    cluster.PeerID
	Facts   func(func(state.View) error) error
	Propose func(context.Context, state.ClusterFactOp) ([]byte, error)
	Member  func(cluster.PeerID) (cluster.Member, bool)
	Serving func() bool // this peer's state is at least as new as its start
	Event   func(kind, text string, pairs ...any)
	Secrets SecretStore

	Expected func(missed []string) []string // selects the peers whose missing changes are an event

	changeMu sync.Mutex // held while the secrets and the records may disagree

	mu      sync.Mutex
	reports map[state.BackupID]latestProgressReport // of this peer's backups
}

// latestProgressReport is the last report of a run.
type latestProgressReport struct {
	receivedAt time.Time
	progress   *admin.BackupProgress
	detail     string
}

// ID returns the id of the backup that a peer makes of a directory in a repository.
func ID(peer, dir, repository string) string {
	sum := sha256.Sum256([]byte(peer + "\x00" + dir + "\x00" + repository))
	return idText(state.BackupID(sum[:]))
}

func idText(id state.BackupID) string { return hex.EncodeToString(id[:]) }

func (reg *PlanRegistry) records() (records []state.StoredBackup, err error) {
	err = reg.Facts(func(v state.View) (err error) {
		records, err = v.Backups()
		return err
	})
	return records, err
}

func (reg *PlanRegistry) findRecord(id string) (state.StoredBackup, error) {
	records, err := reg.records()
	if err != nil {
		return state.StoredBackup{}, err
	}
	if i := slices.IndexFunc(records, func(b state.StoredBackup) bool { return idText(b.ID) == id }); i >= 0 {
		return records[i], nil
	}
	return state.StoredBackup{}, fault.Advise(fault.New("backup", fault.NotExist, "%q", id), "dfsctl backup list")
}

// ownRecord is findRecord for the backups that this peer makes.
func (reg *PlanRegistry) ownRecord(id string) (state.StoredBackup, error) {
	b, err := reg.findRecord(id)
	if err == nil && b.Peer != reg.Self {
		err = fault.New("backup", fault.Refused, "another peer makes %s", id)
	}
	return b, err
}

func (reg *PlanRegistry) propose(ctx context.Context, c state.BackupUpdateKind, b state.Backup) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	_, err := reg.Propose(ctx, state.SetBackup{Change: c, Backup: b})
	return err
}

func (reg *PlanRegistry) describe(b state.StoredBackup, now time.Time) admin.Backup {
	peer := "a removed peer" // before level.Level28, a removal kept no name
	m, isMember := reg.Member(b.Peer)
	switch {
	case isMember:
		peer = m.Name
	case b.RemovedPeer != "":
		peer = b.RemovedPeer + " (removed)" // a new member may have the same name
	}

	var rules admin.BackupRules
	if b.Peer == reg.Self {
		rules = reg.Secrets.rules(idText(b.ID))
	}
	doc := admin.Backup{
		BackupStatus: statusOf(b.Backup, rules, peer, now),
		Path:         admin.Path(b.Dir),
		Repository:   admin.Path(b.Repository),
		Here:         b.Peer == reg.Self,
		Files:        b.Files,
		Bytes:        b.Bytes,
	}
	if !isMember && !doc.Here && b.Every > 0 { // its peer was removed, so no run will come
		doc.State = admin.BackupOverdue
		doc.Next = nil
	}

	reg.mu.Lock()
	defer reg.mu.Unlock()
	report := reg.reports[b.ID]
	doc.Detail = report.detail
	if now.Sub(report.receivedAt) < progressTTL {
		doc.Running = report.progress
	}
	return doc
}

// Backups implements admin.BackupHandler.
func (reg *PlanRegistry) Backups(context.Context) (admin.Backups, error) {
	records, err := reg.records()
	doc := admin.Backups{Backups: []admin.Backup{}}
	for _, b := range records {
		doc.Backups = append(doc.Backups, reg.describe(b, time.Now()))
	}
	return doc, err
}

// BackupsOf returns the backups that a peer makes or has made. It is empty while this peer has no state.
func (reg *PlanRegistry) BackupsOf(peer cluster.PeerID) (list []admin.Backup) {
	records, _ := reg.records()
	for _, b := range records {
		if b.Peer == peer {
			list = append(list, reg.describe(b, time.Now()))
		}
	}
	return list
}

// BackupStatus returns what every user may know of the backups. It is empty while this peer has no state.
func (reg *PlanRegistry) BackupStatus() (list []admin.BackupStatus) {
	records, _ := reg.records()
	for _, b := range records {
		list = append(list, reg.describe(b, time.Now()).BackupStatus)
	}
	return list
}

// SetBackup implements admin.BackupHandler.
func (reg *PlanRegistry) SetBackup(ctx context.Context, plan admin.BackupPlan) (doc admin.Backup, err error) {
	b := state.Backup{
		Peer:       reg.Self,
		Dir:        string(plan.Path),
		Repository: string(plan.Repository),
		Every:      int64(plan.Every),
		Since:      time.Now().UnixNano(),
	}
	switch {
	case plan.Every != 0 && (plan.Every < IntervalMin || plan.Every > IntervalMax):
		return doc, fault.New("backup", fault.Invalid, "every %s", plan.Every)
	case max(len(b.Dir), len(b.Repository)) > state.BackupPathMax:
		return doc, fault.New("backup", fault.NameTooLong, "a path has more than %d bytes", state.BackupPathMax)
	}
	if err := CheckRules(plan.Rules, plan.Every); err != nil {
		return doc, err
	}

	id := ID(reg.Self.String(), b.Dir, b.Repository)
	if _, err := hex.Decode(b.ID[:], []byte(id)); err != nil {
		return doc, err
	}

	reg.changeMu.Lock()
	defer reg.changeMu.Unlock()

	// The secret is saved before the record, so that a schedule never lacks its password.
	if plan.Every > 0 {
		if err := reg.Secrets.save(id, plan.Access); err != nil {
			return doc, err
		}
	}
	if err := reg.propose(ctx, state.BackupDefined, b); err != nil {
		return doc, err
	}

	if plan.Every == 0 {
		err = reg.Secrets.erase(id)
	} else {
		err = reg.Secrets.saveRules(id, plan.Rules)
	}
	if err != nil {
		return doc, err
	}
	stored, err := reg.findRecord(id)
	return reg.describe(stored, time.Now()), err
}

// BackupAccess implements admin.BackupHandler.
func (reg *PlanRegistry) BackupAccess(_ context.Context, id string) (admin.BackupAccess, error) {
	if _, err := reg.ownRecord(id); err != nil {
		return admin.BackupAccess{}, err
	}
	return reg.Secrets.load(id)
}

// ReportBackup implements admin.BackupHandler.
func (reg *PlanRegistry) ReportBackup(ctx context.Context, report admin.BackupReport) error {
	b, err := reg.ownRecord(report.ID)
	if err != nil {
		return err
	}

	now := time.Now()
	reg.rememberReport(b.ID, report, now)
	if report.Progress != nil {
		return nil
	}

	if report.Pause != "" {
		if err := reg.pauseRetention(report.ID, report.Pause); err != nil {
			return err
		}
	}
	if report.Retention {
		if report.Cause != "" {
			reg.Event(eventNotThinned, fmt.Sprintf("backup %s is good, but old runs stay: %s", report.ID,
				admin.Printable(report.Cause)))
		}
		return nil
	}

	oldStatus := reg.describe(b, now).BackupStatus
	if report.Cause != "" {
		cause := admin.Printable(report.Cause)
		err := reg.propose(ctx, state.BackupFailed, state.Backup{ID: b.ID, Failed: now.UnixNano(), Cause: cause})
		if cause != b.Cause { // the retries of a schedule would repeat the event
			reg.Event("backup failed", fmt.Sprintf("backup %s failed: %s; %s", report.ID, cause,
				DescribeLastGood(oldStatus)))
		}
		return err
	}

	if report.Taken.IsZero() {
		return fault.New("backup", fault.Invalid, "a report without a result")
	}
	err = reg.propose(ctx, state.BackupGood, state.Backup{
		ID:    b.ID,
		Good:  report.Taken.UnixNano(),
		Took:  int64(max(0, now.Sub(report.Taken))),
		Files: report.Files,
		Bytes: report.Bytes,
	})
	if missedPeers := reg.Expected(report.Missed); err == nil && len(missedPeers) > 0 {
		reg.Event("snapshot incomplete", fmt.Sprintf("backup %s may lack the newest changes of %s", report.ID,
			admin.Printable(strings.Join(missedPeers, ", "))))
	}
	if err == nil && (b.Every == 0 || b.Every >= int64(doneEventIntervalMin) || oldStatus.State != admin.BackupGood) {
		reg.Event("backup done", fmt.Sprintf("backup %s is complete, with %s", report.ID,
			cluster.FormatBytes(report.Bytes)))
	}
	return err
}

// rememberReport remembers the parts of a report that stay on this peer.
func (reg *PlanRegistry) rememberReport(id state.BackupID, r admin.BackupReport, now time.Time) {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.reports == nil {
		reg.reports = map[state.BackupID]latestProgressReport{}
	}
	if r.Progress != nil {
		r.Detail = reg.reports[id].detail
	}
	reg.reports[id] = latestProgressReport{receivedAt: now, progress: r.Progress, detail: admin.Printable(r.Detail)}
}

// RemoveBackup implements admin.BackupHandler.
func (reg *PlanRegistry) RemoveBackup(ctx context.Context, id string) error {
	reg.changeMu.Lock()
	defer reg.changeMu.Unlock()
	b, err := reg.findRecord(id)
	if err == nil {
		err = reg.propose(ctx, state.BackupRemoved, state.Backup{ID: b.ID})
	}
	if err != nil {
		return err
	}

	reg.mu.Lock()
	delete(reg.reports, b.ID)
	reg.mu.Unlock()
	return reg.Secrets.erase(id)
}

// Jobs returns the background work for backups.
func (reg *PlanRegistry) Jobs() []job.Job {
	return []job.Job{
		{
			Name:    "overdue backups",
			Failure: "cannot report an overdue backup",
			Every:   checkInterval,
			Step: func(ctx context.Context) (job.StepResult, error) {
				return job.Done, reg.reportOverdue(ctx, time.Now())
			},
		},
		{
			Name:      "passwords of backups",
			Failure:   "cannot delete the password of a removed backup",
			Every:     checkInterval,
			EveryPeer: true,
			Step: func(ctx context.Context) (job.StepResult, error) {
				return job.Done, reg.eraseUnusedSecrets(ctx)
			},
		},
	}
}

// reportOverdue adds one event for each backup that has become overdue.
func (reg *PlanRegistry) reportOverdue(ctx context.Context, now time.Time) error {
	records, err := reg.records()
	for _, b := range records {
		if b.Reminded || !isOverdue(b.Backup, now) {
			continue
		}
		switch err := reg.propose(ctx, state.BackupReminded, state.Backup{ID: b.ID, Good: b.Good}); {
		case job.Count(ctx, err) == nil:
			s := reg.describe(b, now).BackupStatus
			reg.Event("backup overdue", fmt.Sprintf("backup %s by %s is overdue: %s", s.ID, s.Peer,
				DescribeLastGood(s)))
		case !errors.Is(err, fault.Conflict) && !errors.Is(err, fault.NotExist):
			return err
		}
	}
	return err
}

// eraseUnusedSecrets deletes the secrets of schedules that were removed on another peer.
func (reg *PlanRegistry) eraseUnusedSecrets(ctx context.Context) error {
	reg.changeMu.Lock()
	defer reg.changeMu.Unlock()
	ids := ScheduledIDs(reg.Secrets.Data)

	// An outdated state may lack a schedule that still exists, so nothing is erased until this peer serves.
	if len(ids) == 0 || !reg.Serving() {
		return nil
	}
	records, err := reg.records()
	for _, id := range ids {
		hasID := func(b state.StoredBackup) bool { return idText(b.ID) == id }
		if err == nil && !slices.ContainsFunc(records, hasID) {
			err = job.Count(ctx, reg.Secrets.erase(id))
		}
	}
	return err
}
