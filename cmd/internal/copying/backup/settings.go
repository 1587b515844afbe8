package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"runtime"
	"slices"
	"syscall"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/backups"
	"dfs/cmd/internal/host/mounttab"
	"dfs/net/fault/oserr"
)

const (
	settingsTag    = "dfs-settings"
	settingsSchema = 1
)

// backedUpDriveSettings are the parts of a backup that restic does not see. Each run stores them as a second restic
// snapshot.
type backedUpDriveSettings struct {
	Schema       int                 `json:"schema"`
	Snapshot     string              `json:"restic_snapshot"` // of the files
	Empty        bool                `json:"empty,omitempty"` // that snapshot has only a stand-in for the directory
	EverySeconds float64             `json:"every_seconds"`
	Top          *dirAttributes      `json:"top,omitempty"`
	Directories  []admin.DirSettings `json:"directories"`
	People       namedOwners         `json:"people,omitzero"`  // nil up to 0.5.0
	Source       string              `json:"source,omitempty"` // see backupRun.source; "" up to 0.5.0
	Taken        time.Time           `json:"taken,omitzero"`   // as in the drive's record of the run; zero up to 0.6.0

	Options
}

// Options are the flags of a backup besides its interval. Versions up to 0.5.0 did not save them.
type Options struct {
	At      string   `json:"at,omitempty"`
	Keep    int      `json:"keep,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
}

// dirAttributes are those of a directory. They include its ACLs, without which its mode may grant too much.
type dirAttributes struct {
	Mode   uint32            `json:"mode"`
	UID    int               `json:"uid"`
	GID    int               `json:"gid"`
	Mtime  int64             `json:"mtime_ns"`
	Xattrs map[string][]byte `json:"xattrs,omitempty"`
}

// source names the drive and the directory. Unlike the backup's id, it stays when another machine takes over.
func (r *backupRun) source() string { return sourceOf(r.status.Cluster.ID, r.Dir) }

func sourceOf(drive, dir string) string { return backups.ID(drive, dir, "") }

func settingsFile(id string) string { return snapshotName(id) + ".json" }

// readSettings returns the present settings of the directories in a new snapshot.
func (r *backupRun) readSettings(
	ctx context.Context, snap sourceSnapshot, owners map[ownerID]bool,
) (settings backedUpDriveSettings, err error) {
	settings = backedUpDriveSettings{
		Schema:       settingsSchema,
		EverySeconds: r.result.EverySeconds,
		Source:       r.source(),
		Taken:        snap.Time,
		Options:      Options{r.result.At, r.result.Keep, r.result.Exclude},
	}
	tree, err := r.Client.TreeSettings(ctx, r.Dir, false)
	if err != nil {
		return settings, err
	}

	settings.Directories = slices.DeleteFunc(tree.Directories, func(d admin.DirSettings) bool {
		dir, _, err := mounttab.OpenInDrive(mounttab.PathOfOpen(snap.dir), string(d.Path), false)
		if err == nil {
			dir.Close()
		}
		return isNoDirectory(err)
	})

	if hasOwners {
		settings.People, err = r.readPeople(ctx, slices.Collect(maps.Keys(owners)))
		if err != nil {
			return settings, err
		}
	}
	settings.Top, err = attributesOf(snap.dir)
	return settings, err
}

func isNoDirectory(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || oserr.Is(err, syscall.ENOTDIR)
}

// saveSettings stores s with a time before that of the files, so that restic's "latest" always means the files. It
// returns the id of their snapshot.
func (r *resticRunner) saveSettings(
	ctx context.Context, s backedUpDriveSettings, host, id string, began time.Time,
) (_ string, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.stallMax)
	defer cancel()
	variant := *r
	if runtime.GOOS != "windows" { // restic reads a local time, which can be ambiguous
		variant.env = append(slices.Clone(r.env), "TZ=UTC")
		began = began.UTC()
	}
	variant.input, err = json.MarshalIndent(s, "", "  ")
	if err != nil {
		return "", err
	}
	out, err := variant.callLocking(ctx, nil, nil, "backup", "--json", "--force", "--host="+host, "--tag="+settingsTag,
		"--time="+began.Format(time.DateTime), "--stdin", "--stdin-filename="+settingsFile(id))
	return out.summary.Snapshot, err
}
