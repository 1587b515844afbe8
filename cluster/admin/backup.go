package admin

import (
	"context"
	"fmt"
	"time"

	"dfs/net/fault"
)

// States of a backup, the worst first.
const (
	BackupOverdue = "overdue" // its schedule should have made a newer complete run by now
	BackupFailed  = "failed"  // the last run failed, or was incomplete
	BackupNone    = "none"    // no run has ended yet
	BackupGood    = "good"
)

// BackupStatus is the part of a backup that every user may see. It names no file and no repository.
type BackupStatus struct {
	ID           string     `json:"id"`
	Peer         string     `json:"peer"` // name of the peer that makes it; the text also says if it is removed
	State        string     `json:"state"`
	EverySeconds float64    `json:"every_seconds"`         // 0: there is no schedule
	LastGood     *time.Time `json:"last_good,omitempty"`   // time of the files in the last complete run
	AgeSeconds   *float64   `json:"age_seconds,omitempty"` // of LastGood
	Failures     int        `json:"failures"`              // since then
	FailedAt     *time.Time `json:"failed_at,omitempty"`
	Cause        string     `json:"cause,omitempty"` // of the last failure
	Next         *time.Time `json:"next,omitempty"`  // when the schedule wants the next run; may have passed

	Running *BackupProgress `json:"running,omitempty"` // only the peer that makes the backup knows it

	BackupRules // likewise
}

// BackupRules are the parts of a schedule that stay on its peer.
type BackupRules struct {
	At     string `json:"at,omitempty"`               // that peer's time of day, such as "03:00"; absent: any
	Keep   int    `json:"keep,omitempty"`             // number of the schedule's complete runs that stay; absent: all
	Paused string `json:"retention_paused,omitempty"` // why no run is removed until a person confirms
}

// InTrouble reports whether the backup needs a person's attention.
func (s BackupStatus) InTrouble() bool { return s.State == BackupFailed || s.State == BackupOverdue }

// Backup is one directory that one peer copies to one repository.
type Backup struct {
	BackupStatus
	Path       Path   `json:"path"`
	Repository Path   `json:"repository"`
	Here       bool   `json:"here"`             // the peer that answers makes it
	Files      int64  `json:"files"`            // in the last complete run
	Bytes      int64  `json:"bytes"`            // likewise
	Detail     string `json:"detail,omitempty"` // the whole message of the last failure, if this daemon has it
}

// Backups is the output of `dfsctl backup list`.
type Backups struct {
	Schema  int      `json:"schema"`
	Backups []Backup `json:"backups"`
}

// UnfinishedRestore is a restore of a backup that runs or was interrupted. For ordinary users its fields are empty.
type UnfinishedRestore struct {
	Path    Path   `json:"path,omitempty"`
	Command string `json:"command,omitempty"` // the arguments of dfsctl that resume it
}

// BackupProgress is the progress of a run. The totals grow until all files are counted.
type BackupProgress struct {
	FilesDone   int64 `json:"files_done"`
	Files       int64 `json:"files"`
	BytesDone   int64 `json:"bytes_done"`
	Bytes       int64 `json:"bytes"`
	SecondsLeft int64 `json:"seconds_left,omitempty"` // absent: unknown
}

// BackupPlan describes a backup of this peer.
type BackupPlan struct {
	Path       Path          `json:"path"`
	Repository Path          `json:"repository"`
	Every      time.Duration `json:"every_ns"`       // 0: no schedule
	Access     BackupAccess  `json:"access"`         // stored only for a schedule, and only on this peer
	Rules      BackupRules   `json:"rules,omitzero"` // likewise
}

// BackupAccess is all that a run needs to open a repository.
type BackupAccess struct {
	Program  string   `json:"program"` // path of restic
	Password []byte   `json:"password"`
	Env      []string `json:"env"` // NAME=VALUE, such as the keys for S3
}

// Format keeps the secrets out of logs.
func (BackupAccess) Format(f fmt.State, _ rune) { fmt.Fprint(f, "redacted") }

// BackupReport is news of a run: Progress, a failure with its Cause, or else its success.
type BackupReport struct {
	ID       string          `json:"id"`
	Progress *BackupProgress `json:"progress,omitempty"`

	Cause  string `json:"cause,omitempty"` // for all users of all peers, so it names no file
	Detail string `json:"detail,omitempty"`

	Taken time.Time `json:"taken,omitzero"` // time of the snapshot that was copied
	Files int64     `json:"files,omitempty"`
	Bytes int64     `json:"bytes,omitempty"`

	Missed []string `json:"missed,omitempty"` // peers whose newest changes the snapshot may lack

	Retention bool   `json:"retention,omitempty"` // the removal of old runs has ended; Cause is its failure
	Pause     string `json:"pause,omitempty"`     // a cause for BackupRules.Paused
}

// backupRequest is the question of the verb "backup". One field is set, or none for the list.
type backupRequest struct {
	Set    *BackupPlan   `json:"set,omitempty"`
	Access string        `json:"access,omitempty"`
	Report *BackupReport `json:"report,omitempty"`
	Remove string        `json:"remove,omitempty"`

	Snapshots bool `json:"snapshots,omitempty"`
}

// action returns the administrative act in a question about backups, if there is one.
func (r *backupRequest) action() (auditedClusterChange, bool) {
	switch {
	case r == nil:
		return auditedClusterChange{}, false
	case r.Set != nil && r.Set.Every > 0:
		what := "backup run --every " + r.Set.Every.String()
		if keep := r.Set.Rules.Keep; keep > 0 {
			what += fmt.Sprint(" --keep ", keep)
		}
		return auditedClusterChange{command: what, target: string(r.Set.Path)}, true
	case r.Set != nil:
		return auditedClusterChange{command: "backup run", target: string(r.Set.Path)}, true
	}
	return auditedClusterChange{command: "backup remove", target: r.Remove}, r.Remove != ""
}

func backupMetrics(backups []BackupStatus) (metrics []Metric) {
	troubled := 0.0
	for _, b := range backups {
		troubled += boolToFloat(b.InTrouble())
		labels := []MetricLabel{{"backup", b.ID}, {"name", b.Peer}}
		metrics = append(metrics,
			Metric{
				Name:   "dfs_backup_failures",
				Help:   "Failed runs of the backup since its last good one.",
				Labels: labels,
				Value:  float64(b.Failures),
			},
			Metric{
				Name:   "dfs_backup_overdue",
				Help:   "1 while the backup is older than its schedule allows.",
				Labels: labels,
				Value:  boolToFloat(b.State == BackupOverdue),
			})
		if b.AgeSeconds != nil {
			metrics = append(metrics, Metric{
				Name:   "dfs_backup_age_seconds",
				Help:   "Age of the files in the last good backup.",
				Labels: labels,
				Value:  *b.AgeSeconds,
			})
		}
	}
	return append(metrics, Metric{
		Name:  "dfs_backups_in_trouble",
		Help:  "Backups that have failed or are overdue.",
		Value: troubled,
	})
}

// BackupHandler keeps the records of backups. Other processes make the backups, and report to the peer.
type BackupHandler interface {
	// Backups returns the backups of all peers.
	Backups(ctx context.Context) (Backups, error)
	// SetBackup adds a backup of this peer, or changes its schedule.
	SetBackup(ctx context.Context, plan BackupPlan) (Backup, error)
	// BackupAccess returns the secrets of a schedule of this peer.
	BackupAccess(ctx context.Context, id string) (BackupAccess, error)
	// ReportBackup notes the progress or the end of a run. It returns fault.NotExist if the backup was removed.
	ReportBackup(ctx context.Context, r BackupReport) error
	// RemoveBackup removes the record and the schedule of a backup of any peer.
	RemoveBackup(ctx context.Context, id string) error
}

// The type of the answer depends on the question.
var backupVerb = registerVerb(verbSpec[BackupHandler, any]{
	name:      "backup",
	isPassive: always,
	action:    func(q verbArgs) (auditedClusterChange, bool) { return q.Backup.action() },
	// No run succeeds on a removed peer, so its owner must be able to end the schedule.
	allowedIfRemoved:  func(q verbArgs) bool { return q.Backup.Set == nil },
	allowedBelowFloor: func(q verbArgs) bool { return q.Backup.Set == nil },
	answer: func(h BackupHandler, r verbCall) (any, error) {
		switch req := r.Backup; {
		case req == nil:
			backups, err := h.Backups(r.ctx)
			fillServerFields(&backups)
			return backups, err
		case req.Snapshots:
			return r.node.SnapshotStatus(), nil
		case req.Set != nil:
			return h.SetBackup(r.ctx, *req.Set)
		case req.Access != "":
			return h.BackupAccess(r.ctx, req.Access)
		case req.Report != nil:
			return nil, h.ReportBackup(r.ctx, *req.Report)
		case req.Remove != "":
			return nil, h.RemoveBackup(r.ctx, req.Remove)
		}
		return nil, fault.New("backup", fault.Invalid, "which backup?")
	},
})

func (c *Client) Backups(ctx context.Context) (b Backups, err error) {
	err = backupVerb.send(ctx, c, verbArgs{}, &b)
	return b, err
}

// SnapshotStatus returns Status.Snapshots. Unlike Status it disturbs no peer's standby, so the result may be old.
func (c *Client) SnapshotStatus(ctx context.Context) (s SnapshotStatus, err error) {
	return s, backupVerb.send(ctx, c, verbArgs{Backup: &backupRequest{Snapshots: true}}, &s)
}

func (c *Client) SetBackup(ctx context.Context, plan BackupPlan) (b Backup, err error) {
	return b, backupVerb.send(ctx, c, verbArgs{Backup: &backupRequest{Set: &plan}}, &b)
}

func (c *Client) BackupAccess(ctx context.Context, id string) (a BackupAccess, err error) {
	return a, backupVerb.send(ctx, c, verbArgs{Backup: &backupRequest{Access: id}}, &a)
}

func (c *Client) ReportBackup(ctx context.Context, r BackupReport) error {
	return backupVerb.send(ctx, c, verbArgs{Backup: &backupRequest{Report: &r}}, nil)
}

func (c *Client) RemoveBackup(ctx context.Context, id string) error {
	return backupVerb.send(ctx, c, verbArgs{Backup: &backupRequest{Remove: id}}, nil)
}
