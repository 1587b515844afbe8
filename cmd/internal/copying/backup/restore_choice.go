package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	recentRuns = 8               // all of these are compared; of older runs only some, because counting is slow
	clockSlack = 5 * time.Minute // between the machine of a backup and that of its restore
	typedIDMin = 4               // characters, so that the number of a line is not taken for an id
)

// fileTotals is the count and the size of the regular files in a run.
type fileTotals struct {
	Files int64 `json:"total_files_processed"`
	Bytes int64 `json:"total_bytes_processed"`
}

func (t *fileTotals) String() string {
	if t == nil {
		return "unknown size"
	}
	return cli.Count(int(t.Files), "file") + ", " + cluster.FormatBytes(t.Bytes)
}

// isAtMostHalfOf reports whether t is known to have at most half of the files of an earlier run.
func (t *fileTotals) isAtMostHalfOf(earlier *fileTotals) bool {
	return t != nil && earlier != nil && earlier.Files > 0 && t.Files <= earlier.Files/2
}

// resticEntry is a line of `restic ls`.
type resticEntry struct {
	Type, Path string
	UID, GID   int
	Mode       fs.FileMode
	Size       int64

	Mtime, Ctime time.Time
}

// toListedPath returns a path as an entry has it. JSON is valid UTF-8.
func toListedPath(path string) string { return string([]rune(path)) }

// list visits all entries of a snapshot, or those of some directories.
func (r *resticRunner) list(ctx context.Context, visit func(resticEntry), id string, dirs ...string) error {
	variant := *r
	variant.rawStdout = &lineWriter{onLine: func(line []byte) {
		var e resticEntry
		if json.Unmarshal(line, &e) == nil && e.Type != "" {
			visit(e)
		}
	}}
	_, err := variant.call(ctx, nil, nil, append([]string{"ls", "--no-lock", "--json", id}, dirs...)...)
	return err
}

// measure sets the size of a run. That of a damaged run stays unknown, because the damage must not stop a restore.
func (r *resticRunner) measure(ctx context.Context, s *resticSnapshot) {
	var sum fileTotals
	count := func(e resticEntry) {
		if e.Type == "file" {
			sum.Files++
			sum.Bytes += e.Size
		}
	}
	if s.Size != nil {
		return
	}
	if err := r.list(ctx, count, s.ID); err == nil {
		s.Size = &sum
	} else if ctx.Err() == nil {
		r.note(fmt.Sprintf("the files of the run %.8s cannot be counted: %s", s.ID, fault.Text(err)))
	}
}

// candidateRuns returns the snapshots of files whose ids begin with id, or without one all complete runs. The newest is
// the first.
func candidateRuns(snapshots []resticSnapshot, id string) []resticSnapshot {
	snapshots = slices.DeleteFunc(slices.Clone(snapshots), func(s resticSnapshot) bool {
		complete := s.hasTag("dfs") && !s.hasTag(incompleteTag)
		return s.hasTag(settingsTag) || !strings.HasPrefix(s.ID, id) || (id == "" && !complete)
	})
	slices.SortFunc(snapshots, newestFirst)
	return snapshots
}

func newestFirst(a, b resticSnapshot) int { return b.Time.Compare(a.Time) }

// sampleRuns measures and returns some runs of one backup: the recent ones, older ones at doubling distances, the
// oldest, and the last one before a loss. hasLoss says that the newest has at most half the files of another.
func sampleRuns(runs []resticSnapshot, measure func(*resticSnapshot)) (sampled []resticSnapshot, hasLoss bool) {
	isMuchLarger := func(i int) bool {
		measure(&runs[i])
		sampled = append(sampled, runs[i])
		return runs[0].Size.isAtMostHalfOf(runs[i].Size)
	}
	for last, i := -1, 0; last < i; {
		if isMuchLarger(i) && !hasLoss {
			hasLoss = true

			// A binary search finds the last run before the loss.
			for after, before := last, i; before-after > 1; {
				if middle := (after + before) / 2; isMuchLarger(middle) {
					before = middle
				} else {
					after = middle
				}
			}
		}
		if last, i = i, i+1; i > recentRuns {
			i = 2 * last
		}
		i = min(i, len(runs)-1)
	}
	return sampled, hasLoss
}

// compareRuns returns the runs to choose from, and a reason if the first one may be the wrong one.
func compareRuns(
	runs []resticSnapshot, now time.Time, measure func(*resticSnapshot),
) (shown []resticSnapshot, ambiguity string) {
	byBackup := map[string][]resticSnapshot{}
	for _, s := range runs {
		b := cmp.Or(s.source, s.backupID(), strings.Join(s.Paths, " "))
		byBackup[b] = append(byBackup[b], s)
	}

	severalBackups := len(byBackup) > 1
	for _, runs := range byBackup {
		ids := make([]string, len(runs))
		for i, s := range runs {
			ids[i] = s.backupID()
		}
		ids = slices.Compact(ids) // an id that is left twice has run beside another, perhaps on a split drive
		severalBackups = severalBackups || len(slices.Compact(slices.Sorted(slices.Values(ids)))) < len(ids)
		sampled, lost := sampleRuns(runs, measure)
		shown = append(shown, sampled...)
		if lost {
			ambiguity = "the newest run has lost half of its files or more"
		}
	}

	slices.SortFunc(shown, newestFirst)
	if severalBackups { // the newest may be that of a new and empty drive
		ambiguity = "the repository has several backups"
	} else if runs[0].Time.After(now.Add(clockSlack)) {
		ambiguity = "a run is dated in the future, so the newest one is not known"
	}
	return shown, ambiguity
}

// chooseRun returns the run to restore. If that is in doubt, it lists runs, and asks or fails.
func (r *restoreRun) chooseRun(
	ctx context.Context, snapshots []resticSnapshot, measure func(*resticSnapshot),
) (resticSnapshot, error) {
	id := cmp.Or(r.RestoreJob.Snapshot, r.resumedSnapshot)
	runs := candidateRuns(snapshots, id)
	if len(runs) == 0 {
		return resticSnapshot{}, cli.Hint(fault.New(opRestore, fault.NotExist, "the repository has no %s",
			cmp.Or(cli.Printable(id), "complete backup")), "--snapshot with an id that restic snapshots lists")
	}

	r.Note("counting the files in the repository")
	shown, ambiguity := compareRuns(runs, time.Now(), measure)
	if id != "" && len(runs) > 1 {
		ambiguity = "several runs begin with " + id
	} else if id != "" || ambiguity == "" {
		return shown[0], ctx.Err()
	}

	for _, s := range shown {
		r.Note("  " + s.String() + ": " + s.Size.String())
	}
	if more := len(runs) - len(shown); more > 0 {
		r.Note(fmt.Sprintf("  and %d more, which restic snapshots lists", more))
	}

	if r.Ask == nil {
		return resticSnapshot{}, cli.Hint(fault.New(opRestore, fault.Invalid, "%s", ambiguity),
			"choose one with --snapshot ID")
	}
	r.Note(ambiguity)
	for {
		id, err := r.Ask(ctx, "Which run should be restored? Type its id:")
		if err != nil {
			return resticSnapshot{}, err
		}
		if runs = candidateRuns(snapshots, id); len(id) >= typedIDMin && len(runs) == 1 {
			measure(&runs[0])
			return runs[0], nil
		}
	}
}
