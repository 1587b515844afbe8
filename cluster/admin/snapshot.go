package admin

import (
	"context"
	"strings"
	"time"

	"dfs/net/fault"
)

// Snapshotter is implemented by nodes whose drive has snapshots. All methods return fault.Unsupported while the cluster
// has peers that do not know snapshots. Where they ask for a name, the ID of a snapshot does too. Those that change
// nothing show only what the Caller may see. An ordinary Caller takes snapshots of own directories, and deletes or
// replaces only those.
type Snapshotter interface {
	// CreateSnapshot flushes all mounts, takes a snapshot of a directory, and syncs its bytes. The name "" stands for
	// the present time. It returns fault.Exist unless the name is new, or replace is set.
	CreateSnapshot(ctx context.Context, dir, name string, replace bool) (SnapshotTaken, error)
	// DeleteSnapshots deletes snapshots of a directory, which may be gone. If a name is wrong, it deletes none.
	DeleteSnapshots(ctx context.Context, dir string, names []string, dryRun bool) (SnapshotsDeleted, error)
	// ScheduleSnapshots replaces the schedule of a directory by keep, such as "hourly=24,daily=7" or "off".
	ScheduleSnapshots(ctx context.Context, dir, keep string) (SnapshotSchedule, error)
	// ExcludeFromSchedules leaves a directory out of the later snapshots of all schedules above it, or undoes that.
	ExcludeFromSchedules(ctx context.Context, dir string, undo bool) (SnapshotExclusion, error)

	// Snapshots lists the snapshots that have a path, and those of directories below it.
	Snapshots(ctx context.Context, path string) (Snapshots, error)
	// FindInSnapshot returns the version that a path has in a snapshot.
	FindInSnapshot(ctx context.Context, path, name string) (Version, error)
	// DiffSnapshots compares a path in two snapshots. If b is "", it compares with the present. It returns one page,
	// which begins after the given path unless that is nil.
	DiffSnapshots(ctx context.Context, path, a, b string, after *Path) (SnapshotDiff, error)
}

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
}

// snapshotAsk is the part of a question that concerns snapshots.
type snapshotAsk struct {
	Names   []string `json:"names,omitempty"`
	Replace bool     `json:"replace,omitempty"`
	DryRun  bool     `json:"dry_run,omitempty"`
	After   *Path    `json:"after,omitempty"`
}

func (a snapshotAsk) name(i int) string {
	if i < len(a.Names) {
		return a.Names[i]
	}
	return ""
}

// snapshotVerb returns the handler of a verb of the Snapshotter.
func snapshotVerb[T any](n Node, fn func(context.Context, Snapshotter, string, question) (T, error)) func(
	context.Context, question) (any, error) {
	return func(ctx context.Context, q question) (any, error) {
		return withSchema(optional(n, func(s Snapshotter) (T, error) { return fn(ctx, s, string(q.Path), q) }))
	}
}

// snapshotVerbs returns the handlers of the verbs that concern snapshots.
func snapshotVerbs(n Node) map[string]func(context.Context, question) (any, error) {
	type ctx = context.Context
	return map[string]func(ctx, question) (any, error){
		"createsnapshot": snapshotVerb(n, func(c ctx, s Snapshotter, path string, q question) (SnapshotTaken, error) {
			return s.CreateSnapshot(c, path, q.Snapshot.name(0), q.Snapshot.Replace)
		}),
		"deletesnapshots": snapshotVerb(n, func(c ctx, s Snapshotter, p string, q question) (SnapshotsDeleted, error) {
			return s.DeleteSnapshots(c, p, q.Snapshot.Names, q.Snapshot.DryRun)
		}),
		"schedule": snapshotVerb(n, func(c ctx, s Snapshotter, path string, q question) (SnapshotSchedule, error) {
			return s.ScheduleSnapshots(c, path, q.Text)
		}),
		"exclude": snapshotVerb(n, func(c ctx, s Snapshotter, path string, _ question) (SnapshotExclusion, error) {
			return s.ExcludeFromSchedules(c, path, false)
		}),
		"include": snapshotVerb(n, func(c ctx, s Snapshotter, path string, _ question) (SnapshotExclusion, error) {
			return s.ExcludeFromSchedules(c, path, true)
		}),
		"snapshots": snapshotVerb(n, func(c ctx, s Snapshotter, path string, _ question) (Snapshots, error) {
			return s.Snapshots(c, path)
		}),
		"findinsnapshot": snapshotVerb(n, func(c ctx, s Snapshotter, path string, q question) (Version, error) {
			return s.FindInSnapshot(c, path, q.Snapshot.name(0))
		}),
		"diffsnapshots": snapshotVerb(n, func(c ctx, s Snapshotter, path string, q question) (SnapshotDiff, error) {
			return s.DiffSnapshots(c, path, q.Snapshot.name(0), q.Snapshot.name(1), q.Snapshot.After)
		}),
	}
}

// snapshotAct returns the act of a verb that changes snapshots.
func snapshotAct(verb string, q question) act {
	words := map[string][]string{
		"createsnapshot":  append([]string{"snapshot create"}, q.Snapshot.Names...),
		"deletesnapshots": append([]string{"snapshot delete"}, q.Snapshot.Names...),
		"schedule":        {"snapshot schedule", q.Text},
		"exclude":         {"snapshot exclude"},
		"include":         {"snapshot include"},
	}[verb]
	if q.Snapshot.Replace {
		words = append(words, "--replace")
	}
	if q.Snapshot.DryRun {
		words = append(words, "--dry-run")
	}
	return act{what: strings.TrimSpace(strings.Join(words, " ")), on: string(q.Path), routine: true}
}

var _ Snapshotter = (*Client)(nil)

func (c *Client) askSnapshots(ctx context.Context, verb, path string, a snapshotAsk, doc any) error {
	return c.askNewer(ctx, verb, question{Path: Path(path), Snapshot: a}, doc)
}

// askNewer is ask for a verb that an older daemon does not know.
func (c *Client) askNewer(ctx context.Context, verb string, q question, doc any) error {
	err := c.ask(ctx, verb, q, doc)
	if fault.KindOf(err) == fault.Unsupported && fault.NextStep(err) == "" {
		return fault.Advise(err, "install the newest dfs on every machine, then try again")
	}
	return err
}

func (c *Client) CreateSnapshot(ctx context.Context, dir, name string, replace bool) (t SnapshotTaken, err error) {
	return t, c.askSnapshots(ctx, "createsnapshot", dir, snapshotAsk{Names: []string{name}, Replace: replace}, &t)
}

func (c *Client) DeleteSnapshots(ctx context.Context, dir string, names []string, dryRun bool) (
	d SnapshotsDeleted, err error,
) {
	return d, c.askSnapshots(ctx, "deletesnapshots", dir, snapshotAsk{Names: names, DryRun: dryRun}, &d)
}

func (c *Client) ScheduleSnapshots(ctx context.Context, dir, keep string) (s SnapshotSchedule, err error) {
	return s, c.askNewer(ctx, "schedule", question{Path: Path(dir), Text: keep}, &s)
}

func (c *Client) ExcludeFromSchedules(ctx context.Context, dir string, undo bool) (e SnapshotExclusion, err error) {
	verb := "exclude"
	if undo {
		verb = "include"
	}
	return e, c.askNewer(ctx, verb, question{Path: Path(dir)}, &e)
}

func (c *Client) Snapshots(ctx context.Context, path string) (s Snapshots, err error) {
	return s, c.askSnapshots(ctx, "snapshots", path, snapshotAsk{}, &s)
}

func (c *Client) FindInSnapshot(ctx context.Context, path, name string) (v Version, err error) {
	return v, c.askSnapshots(ctx, "findinsnapshot", path, snapshotAsk{Names: []string{name}}, &v)
}

func (c *Client) DiffSnapshots(ctx context.Context, path, a, b string, after *Path) (d SnapshotDiff, err error) {
	return d, c.askSnapshots(ctx, "diffsnapshots", path, snapshotAsk{Names: []string{a, b}, After: after}, &d)
}
