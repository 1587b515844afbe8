package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// resticSnapshot is a snapshot in a repository, as `restic snapshots` lists it.
type resticSnapshot struct {
	ID       string
	Original string // its first id, if it was tagged or copied
	Time     time.Time
	Hostname string
	Paths    []string
	Tags     []string
	Size     *fileTotals `json:"summary"` // since restic 0.17; otherwise nil until it is measured

	source string // see readSources
}

var idInPath = regexp.MustCompile(`(?:\.snapshots[/\\]backup-(\w+)|backup-(\w+)\.json$)`)

// backupID returns the id of the backup whose run has made s, or "".
func (s resticSnapshot) backupID() string {
	if m := idInPath.FindStringSubmatch(strings.Join(s.Paths, " ")); m != nil {
		return m[1] + m[2]
	}
	return ""
}

// isOfDrive reports whether the source of a run is a directory of a drive.
func (s resticSnapshot) isOfDrive(drive, source string) bool { return s.dirIn(drive, source) != "" }

// dirIn returns the directory of a drive that is the source of a run, or "". It is an end of the run's path.
func (s resticSnapshot) dirIn(drive, source string) string {
	dir := path.Clean("/" + idInPath.ReplaceAllString(strings.Join(s.Paths, " "), ""))
	for sourceOf(drive, dir) != source {
		if dir == "/" {
			return ""
		}
		_, below, _ := strings.Cut(dir[1:], "/")
		dir = "/" + below
	}
	return dir
}

func (s resticSnapshot) hasTag(tag string) bool { return slices.Contains(s.Tags, tag) }

func (s resticSnapshot) String() string {
	return fmt.Sprintf("%.8s (%s, %s)", s.ID, s.Time.Local().Format(time.DateTime),
		cli.Printable(s.Hostname+":"+strings.Join(s.Paths, " ")))
}

// readJSON decodes the output of a command that only reads the repository.
func (r *resticRunner) readJSON(ctx context.Context, doc any, args ...string) error {
	var text bytes.Buffer
	variant := *r
	variant.rawStdout = &text
	if _, err := variant.call(ctx, nil, nil, append(args, "--no-lock", "--quiet", "--json")...); err != nil {
		return err
	}
	return fault.WrapKind("restic "+args[0], fault.Other, json.Unmarshal(text.Bytes(), doc))
}

// settingsOf returns the settings that the run of files has stored. Otherwise it returns those of the same backup that
// are nearest in time, or none.
func (r *resticRunner) settingsOf(
	ctx context.Context, snapshots []resticSnapshot, files resticSnapshot,
) (settings backedUpDriveSettings, sameRun bool, err error) {
	snapshots = slices.DeleteFunc(slices.Clone(snapshots), func(s resticSnapshot) bool {
		return !s.hasTag(settingsTag) || s.backupID() != files.backupID()
	})
	slices.SortFunc(snapshots, func(a, b resticSnapshot) int {
		return cmp.Compare(a.Time.Sub(files.Time).Abs(), b.Time.Sub(files.Time).Abs())
	})

	const triesMax = 3 // the times are rounded, so another run may be nearer
	for i, snapshot := range snapshots[:min(len(snapshots), triesMax)] {
		var candidate backedUpDriveSettings
		if err := r.readJSON(ctx, &candidate, "dump", snapshot.ID, "/"+settingsFile(files.backupID())); err != nil {
			return settings, false, err
		}
		if err := candidate.check(); err != nil {
			return settings, false, err
		}
		if strings.HasPrefix(files.ID, candidate.Snapshot) || strings.HasPrefix(files.Original, candidate.Snapshot) {
			return candidate, true, nil
		}
		if i == 0 {
			settings = candidate
		}
	}
	return settings, false, nil
}

// readSources gives each snapshot the source that the newest run of its backup names. It skips the backup skipID.
func (r *resticRunner) readSources(ctx context.Context, snapshots []resticSnapshot, skipID string) {
	slices.SortFunc(snapshots, newestFirst)
	sources := map[string]string{"": "", skipID: ""}
	for _, s := range snapshots {
		if _, known := sources[s.backupID()]; !known && s.hasTag(settingsTag) {
			var got backedUpDriveSettings
			_ = r.readJSON(ctx, &got, "dump", s.ID, "/"+settingsFile(s.backupID()))
			sources[s.backupID()] = got.Source
		}
	}
	for i, s := range snapshots {
		snapshots[i].source = sources[s.backupID()]
	}
}

func (s backedUpDriveSettings) check() error {
	if s.Schema != settingsSchema || s.Snapshot == "" {
		return fault.New("settings", fault.Unsupported, "this version of dfs does not know their format")
	}
	for _, d := range s.Directories {
		if p := string(d.Path); p != "." && path.Clean("/"+p) != "/"+p {
			return fault.New("settings", fault.Invalid, "%q is no path within a backup", p)
		}
	}
	return nil
}
