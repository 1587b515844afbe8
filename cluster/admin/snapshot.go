package admin

import (
	"context"
	"strings"
	"time"
)

// Snapshot is a directory as it was at one moment.
type Snapshot struct {
	ID        string    `json:"id"` // such as "@12"; unique in the drive, unlike the name
	Name      string    `json:"name"`
	Dir       Path      `json:"dir"`  // the present path of its directory; if that is gone, the path that it had
	Gone      bool      `json:"gone"` // its directory was removed
	At        Path      `json:"at"`   // where the drive shows it
	Time      time.Time `json:"time"`
	Scheduled bool      `json:"scheduled"`
	Owner     uint32    `json:"owner,omitempty"` // the ordinary user who took it; a full drive may then delete it

	// Excluded has the directories that it leaves out, with the paths that they had below its top. In all lists of such
	// directories, "..." stands for the part of a path that the user may not see.
	Excluded []Path `json:"excluded,omitempty"`
}

// SnapshotTaken is the output of `dfsctl snapshot create`.
type SnapshotTaken struct {
	Schema int `json:"schema"`
	Snapshot
	Missed []string `json:"missed"` // names of the peers that did not flush: it may lack their newest changes
	Stable bool     `json:"stable"` // its bytes are on the peers' disks
}

// SnapshotsDeleted is the output of `dfsctl snapshot remove`.
type SnapshotsDeleted struct {
	Schema     int        `json:"schema"`
	Snapshots  []Snapshot `json:"snapshots"`
	DryRun     bool       `json:"dry_run"`
	FreedBytes *int64     `json:"freed_bytes,omitempty"` // only in a dry run; without copies
	TrashBytes int64      `json:"trash_bytes,omitempty"` // the part of FreedBytes that is in the trash
}

// SnapshotSchedule is the schedule of a directory.
type SnapshotSchedule struct {
	Schema int    `json:"schema,omitempty"`
	Dir    Path   `json:"dir"`
	Gone   bool   `json:"gone"` // the directory was removed, so the schedule rests
	Keep   string `json:"keep"` // such as "hourly=24,daily=7", or "off"

	Above []SnapshotSchedule `json:"above,omitempty"` // after "off": the schedules that still apply to Dir
}

// SnapshotExclusion is the output of `dfsctl snapshot exclude` and `include`.
type SnapshotExclusion struct {
	Schema    int                `json:"schema"`
	Dir       Path               `json:"dir"`
	Excluded  bool               `json:"excluded"`
	Within    Path               `json:"within,omitempty"` // the nearest excluded directory at or above Dir
	Schedules []SnapshotSchedule `json:"schedules"`        // those that apply to Dir now
	Snapshots int                `json:"snapshots"`        // the existing ones that have Dir
}

// Snapshots is the output of `dfsctl snapshot list`. Its lists begin with the oldest entry.
type Snapshots struct {
	Schema    int                `json:"schema"`
	Path      Path               `json:"path"`
	File      bool               `json:"file"` // the path is no directory
	Snapshots []Snapshot         `json:"snapshots"`
	Versions  []Version          `json:"versions"` // of a file: those that differ from each other and from the present
	Schedules []SnapshotSchedule `json:"schedules"`
	Excluded  []Path             `json:"excluded,omitempty"` // directories at, above and below the path
}

// Version is a file or directory in a snapshot. In a list, that is the newest snapshot with these contents.
type Version struct {
	Snapshot Snapshot  `json:"snapshot"`
	At       Path      `json:"at"`  // where the drive shows it
	Ino      uint64    `json:"ino"` // as programs see it there
	Type     string    `json:"type"`
	Size     int64     `json:"size"`
	Mtime    time.Time `json:"mtime"`

	// Anchored has the sorted inode numbers of the present directories below the path that have settings or snapshots,
	// or lie above such ones. Only FindInSnapshot sets it.
	Anchored []uint64 `json:"anchored,omitempty"`
	// Excluded has the present directories that a restore in place must leave alone, because the snapshot leaves them
	// out. They are relative to the path, or "." if that lies in one. Only FindInSnapshot sets it.
	Excluded []Path `json:"excluded,omitempty"`
}

// SnapshotDiff is the output of `dfsctl snapshot diff`.
type SnapshotDiff struct {
	Schema  int          `json:"schema"`
	Path    Path         `json:"path"`
	From    Snapshot     `json:"from"`
	To      *Snapshot    `json:"to"`     // null: the present
	Missed  []string     `json:"missed"` // as in SnapshotTaken, for the present
	Changes []Difference `json:"changes"`
	More    bool         `json:"more,omitempty"` // another page follows
}

// Difference is a path that differs between two trees.
type Difference struct {
	Change string `json:"change"` // added, removed, modified, replaced, attributes, unreadable or excluded
	Path   Path   `json:"path"`   // relative; "" for the top
	Type   string `json:"type"`
}

// SnapshotStatus is the part of the status that concerns snapshots.
type SnapshotStatus struct {
	Count int `json:"count"`
	// bytes that only snapshots hold, without copies, as counted a short while ago; absent: not counted yet
	HeldBytes *int64 `json:"held_bytes,omitempty"`
	Schedules int    `json:"schedules"`
	Resting   int    `json:"resting_schedules"` // of those: their directories are gone
	Overdue   int    `json:"overdue_schedules"` // of those: a snapshot has been due for long

	Excluded []Path `json:"excluded,omitempty"` // directories that the schedules above them leave out; only in Status

	Owners []SnapshotOwner `json:"owners,omitempty"` // the one with the most first; only in the Status of a full drive
}

// SnapshotOwner is the number of snapshots that one user has taken.
type SnapshotOwner struct {
	Owner uint32 `json:"owner"` // 0: administrators and schedules
	Count int    `json:"count"`
}

// snapshotRequest is the part of a question that concerns snapshots.
type snapshotRequest struct {
	Names   []string `json:"names,omitempty"`
	Replace bool     `json:"replace,omitempty"`
	DryRun  bool     `json:"dry_run,omitempty"`
	After   *Path    `json:"after,omitempty"`
}

func (r snapshotRequest) name(i int) string {
	if i < len(r.Names) {
		return r.Names[i]
	}
	return ""
}

// snapshotAction returns the act of a subcommand of `dfsctl snapshot`.
func snapshotAction(q verbArgs, command string, args ...string) auditedClusterChange {
	what := strings.Join(append([]string{"snapshot", command}, args...), " ")
	what += flagIf(q.Snapshot.Replace, "--replace") + flagIf(q.Snapshot.DryRun, "--dry-run")
	return auditedClusterChange{command: strings.TrimSpace(what), target: q.path(), skipUserAudit: true}
}

// SnapshotHandler takes and deletes snapshots. Ordinary users take snapshots of their own directories, and delete or
// replace only those. The ID of a snapshot can stand for its name.
type SnapshotHandler interface {
	// CreateSnapshot flushes all mounts, takes a snapshot of a directory, and syncs its bytes. The name "" stands for
	// the present time. It returns fault.Exist unless the name is new, or replace is set.
	CreateSnapshot(ctx context.Context, dir, name string, replace bool) (SnapshotTaken, error)
	// DeleteSnapshots deletes snapshots of a directory, which may be gone. If a name is wrong, it deletes none.
	DeleteSnapshots(ctx context.Context, dir string, names []string, dryRun bool) (SnapshotsDeleted, error)
	// ScheduleSnapshots replaces the schedule of a directory by keep, such as "hourly=24,daily=7" or "off".
	ScheduleSnapshots(ctx context.Context, dir, keep string) (SnapshotSchedule, error)
	// ExcludeFromSchedules leaves a directory out of the later snapshots of all schedules above it, or undoes that.
	ExcludeFromSchedules(ctx context.Context, dir string, undo bool) (SnapshotExclusion, error)
}

var createSnapshotVerb = registerVerb(verbSpec[SnapshotHandler, SnapshotTaken]{
	name:   "createsnapshot",
	access: checkedByNode,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return snapshotAction(q, "create", q.Snapshot.Names...), true
	},
	answer: func(h SnapshotHandler, r verbCall) (SnapshotTaken, error) {
		return h.CreateSnapshot(r.ctx, r.path(), r.Snapshot.name(0), r.Snapshot.Replace)
	},
})

func (c *Client) CreateSnapshot(ctx context.Context, dir, name string, replace bool) (SnapshotTaken, error) {
	ask := snapshotRequest{Names: []string{name}, Replace: replace}
	return createSnapshotVerb.call(ctx, c, verbArgs{Path: Path(dir), Snapshot: ask})
}

var deleteSnapshotsVerb = registerVerb(verbSpec[SnapshotHandler, SnapshotsDeleted]{
	name:   "deletesnapshots",
	access: checkedByNode,
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return snapshotAction(q, "delete", q.Snapshot.Names...), true
	},
	answer: func(h SnapshotHandler, r verbCall) (SnapshotsDeleted, error) {
		return h.DeleteSnapshots(r.ctx, r.path(), r.Snapshot.Names, r.Snapshot.DryRun)
	},
})

func (c *Client) DeleteSnapshots(
	ctx context.Context, dir string, names []string, dryRun bool,
) (SnapshotsDeleted, error) {
	ask := snapshotRequest{Names: names, DryRun: dryRun}
	return deleteSnapshotsVerb.call(ctx, c, verbArgs{Path: Path(dir), Snapshot: ask})
}

var scheduleVerb = registerVerb(verbSpec[SnapshotHandler, SnapshotSchedule]{
	name: "schedule",
	action: func(q verbArgs) (auditedClusterChange, bool) {
		return snapshotAction(q, "schedule", q.Text), true
	},
	answer: func(h SnapshotHandler, r verbCall) (SnapshotSchedule, error) {
		return h.ScheduleSnapshots(r.ctx, r.path(), r.Text)
	},
})

func (c *Client) ScheduleSnapshots(ctx context.Context, dir, keep string) (SnapshotSchedule, error) {
	return scheduleVerb.call(ctx, c, verbArgs{Path: Path(dir), Text: keep})
}

var excludeVerb = registerVerb(verbSpec[SnapshotHandler, SnapshotExclusion]{
	name:   "exclude",
	action: func(q verbArgs) (auditedClusterChange, bool) { return snapshotAction(q, "exclude"), true },
	answer: func(h SnapshotHandler, r verbCall) (SnapshotExclusion, error) {
		return h.ExcludeFromSchedules(r.ctx, r.path(), false)
	},
})

var includeVerb = registerVerb(verbSpec[SnapshotHandler, SnapshotExclusion]{
	name:   "include",
	action: func(q verbArgs) (auditedClusterChange, bool) { return snapshotAction(q, "include"), true },
	answer: func(h SnapshotHandler, r verbCall) (SnapshotExclusion, error) {
		return h.ExcludeFromSchedules(r.ctx, r.path(), true)
	},
})

func (c *Client) ExcludeFromSchedules(ctx context.Context, dir string, undo bool) (SnapshotExclusion, error) {
	verb := excludeVerb
	if undo {
		verb = includeVerb
	}
	return verb.call(ctx, c, verbArgs{Path: Path(dir)})
}

// SnapshotReadHandler shows the snapshots that the CallerCredentials may see. An ID can stand for a name.
type SnapshotReadHandler interface {
	// Snapshots lists the snapshots that have a path, and those of directories below it.
	Snapshots(ctx context.Context, path string) (Snapshots, error)
	// FindInSnapshot returns the version that a path has in a snapshot.
	FindInSnapshot(ctx context.Context, path, name string) (Version, error)
	// DiffSnapshots compares a path in two snapshots. If b is "", it compares with the present. It returns one page,
	// which begins after the given path unless that is nil.
	DiffSnapshots(ctx context.Context, path, a, b string, after *Path) (SnapshotDiff, error)
}

var snapshotsVerb = registerVerb(verbSpec[SnapshotReadHandler, Snapshots]{
	name:   "snapshots",
	access: checkedByNode,
	answer: withPath(SnapshotReadHandler.Snapshots),
})

func (c *Client) Snapshots(ctx context.Context, path string) (Snapshots, error) {
	return snapshotsVerb.call(ctx, c, verbArgs{Path: Path(path)})
}

var findInSnapshotVerb = registerVerb(verbSpec[SnapshotReadHandler, Version]{
	name:   "findinsnapshot",
	access: checkedByNode,
	answer: func(h SnapshotReadHandler, r verbCall) (Version, error) {
		return h.FindInSnapshot(r.ctx, r.path(), r.Snapshot.name(0))
	},
})

func (c *Client) FindInSnapshot(ctx context.Context, path, name string) (Version, error) {
	ask := snapshotRequest{Names: []string{name}}
	return findInSnapshotVerb.call(ctx, c, verbArgs{Path: Path(path), Snapshot: ask})
}

var diffSnapshotsVerb = registerVerb(verbSpec[SnapshotReadHandler, SnapshotDiff]{
	name:   "diffsnapshots",
	access: checkedByNode,
	answer: func(h SnapshotReadHandler, r verbCall) (SnapshotDiff, error) {
		return h.DiffSnapshots(r.ctx, r.path(), r.Snapshot.name(0), r.Snapshot.name(1), r.Snapshot.After)
	},
})

func (c *Client) DiffSnapshots(ctx context.Context, path, a, b string, after *Path) (SnapshotDiff, error) {
	ask := snapshotRequest{Names: []string{a, b}, After: after}
	return diffSnapshotsVerb.call(ctx, c, verbArgs{Path: Path(path), Snapshot: ask})
}
