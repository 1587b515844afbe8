package backup

import (
	"context"
	"fmt"
	"path"
	"slices"

	"dfs/blockstore/placement"
	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/history/trash"
	"dfs/net/fault"
)

// keepChosenSettings drops those settings of the top for which somebody has already chosen another value than the
// default.
func (r *restoreRun) keepChosenSettings(ctx context.Context) error {
	if len(r.Directories) == 0 || r.Directories[0].Path != "." {
		return nil
	}
	tree, err := r.Client.TreeSettings(ctx, r.Dir, true)
	if err != nil {
		return err
	}

	current := tree.Directories[0]
	top := &r.Directories[0]
	keepsCurrent := func(name, present, standard, saved string) bool {
		chosen := present != "" && present != standard
		if chosen && saved != "" && saved != present {
			r.Note(fmt.Sprintf("%s keeps its %s %s; the backup has %s", cli.Printable(r.target()), name,
				present, saved))
		}
		return chosen || present == saved
	}

	if keepsCurrent("layout", current.Layout, placement.Layout{}.String(), top.Layout) {
		top.Layout = ""
	}
	currentCommit := current.Commit
	if hasCommitClose(current) {
		currentCommit = admin.CommitClose
	}
	if keepsCurrent("commit setting", currentCommit, "", top.Commit) {
		top.Commit = ""
	}
	if keepsCurrent("trash time", current.Trash, trash.FormatRetention(trash.DefaultRetention), top.Trash) {
		top.Trash = ""
	}
	if keepsCurrent("quota", current.Quota.String(), "", top.Quota.String()) {
		top.Quota = admin.QuotaLimits{}
	}
	if keepsCurrent("schedule", current.Schedule, "", top.Schedule) {
		top.Schedule = ""
	}
	return nil
}

func hasCommitClose(d admin.DirSettings) bool {
	layout, _ := placement.ParseLayout(d.Layout) // an unknown one counts as the default
	return layout.CommitClose
}

// dropExcluded drops the settings of directories that the run has left out, because nothing would give these their
// owners. A damaged run keeps all its settings.
func (r *restoreRun) dropExcluded(ctx context.Context, restic *resticRunner, snapshot resticSnapshot) {
	if len(r.Exclude) == 0 {
		return
	}
	listed := func(d admin.DirSettings) string { return toListedPath("/" + string(d.Path)) }
	absent := map[string]bool{}
	for _, d := range r.Directories {
		absent[listed(d)] = d.Path != "."
	}
	if restic.list(ctx, func(e resticEntry) { delete(absent, e.Path) }, snapshot.ID) == nil {
		r.Directories = slices.DeleteFunc(r.Directories, func(d admin.DirSettings) bool { return absent[listed(d)] })
	}
}

// restoreLayouts sets the layouts. If the settings belong to the files, it creates their directories. Otherwise the
// files are there already, and it drops the settings of directories that are not among them.
func (r *restoreRun) restoreLayouts(ctx context.Context) {
	r.Directories = slices.DeleteFunc(r.Directories, func(d admin.DirSettings) bool {
		if ctx.Err() != nil {
			return true
		}
		dirPath := path.Join(r.Dir, string(d.Path))
		dir, _, err := mounttab.OpenInDrive(r.self.Mount, dirPath, r.sameRun)
		if err != nil {
			if r.sameRun || !isNoDirectory(err) {
				r.noteFailure(d.Path, "its settings", err)
			}
			return true
		}
		dir.Close()
		if d.Layout != "" {
			r.noteFailure(d.Path, "the layout "+d.Layout, r.restoreLayout(ctx, dirPath, d.Layout))
		}
		return false
	})
}

// restoreLayout sets one layout. The layouts above must have spread before, or they could later replace this one.
func (r *restoreRun) restoreLayout(ctx context.Context, dirPath, text string) error {
	want, err := placement.ParseLayout(text)
	if err != nil {
		return err
	}
	tree, err := r.Client.TreeSettings(ctx, dirPath, true)
	if err != nil {
		return err
	}

	text = want.String()
	if want.Zones == 0 { // a setting that the text omits would stay as inherited
		text += ",zones=0"
	}
	if !want.CommitClose && slices.ContainsFunc(tree.Directories, hasCommitClose) { // else it would end write-back
		text += ",commit=auto"
	}
	l, err := r.Client.SetLayout(ctx, dirPath, text)
	if l.Note != "" {
		r.Note(cli.Printable(dirPath) + ": " + l.Note)
	}
	return err
}

// restoreLimits sets rules, quotas and schedules. Exclusions come first, because a schedule begins at once.
func (r *restoreRun) restoreLimits(ctx context.Context) {
	for _, d := range r.Directories {
		dirPath := path.Join(r.Dir, string(d.Path))
		if d.Excluded && dirPath != "/" && ctx.Err() == nil {
			_, err := r.Client.ExcludeFromSchedules(ctx, dirPath, false)
			r.noteFailure(d.Path, "excluded from schedules", err)
		}
	}

	for _, d := range r.Directories {
		if ctx.Err() != nil {
			return
		}
		dirPath := path.Join(r.Dir, string(d.Path))
		if d.Commit != "" {
			_, err := r.Client.SetLayout(ctx, dirPath, "commit="+d.Commit)
			r.noteFailure(d.Path, "commit="+d.Commit, err)
		}
		if d.Trash != "" {
			_, err := r.Client.SetLayout(ctx, dirPath, "trash="+d.Trash)
			r.noteFailure(d.Path, "the trash time "+d.Trash, err)
		}
		if d.Quota != (admin.QuotaLimits{}) {
			_, err := r.Client.SetQuota(ctx, dirPath, d.Quota)
			r.noteFailure(d.Path, "the quota "+d.Quota.String(), err)
		}
		if d.Schedule != "" {
			_, err := r.Client.ScheduleSnapshots(ctx, dirPath, d.Schedule)
			r.noteFailure(d.Path, "the schedule "+d.Schedule, err)
		}
	}
}

// restoreSharing declares the shared folders. It opens no file that was private in the backup.
func (r *restoreRun) restoreSharing(ctx context.Context) {
	for _, d := range r.Directories {
		if d.SharedBy == nil {
			continue
		}
		s, err := r.Client.Share(ctx, path.Join(r.Dir, string(d.Path)), admin.ShareAsk{GID: *d.SharedBy})
		if err == nil && !s.Done {
			err = fault.New("shared", fault.Refused, "it has private files, which dfsctl shared add lists")
		}
		r.noteFailure(d.Path, fmt.Sprint("shared by the group ", *d.SharedBy), err)
	}
}

// noteFailure reports err, unless it is nil. The files matter more than a setting, so the restore goes on.
func (r *restoreRun) noteFailure(dir admin.Path, setting string, err error) {
	if err != nil {
		r.failedSettings++
		r.Note(cli.Printable(path.Join(r.target(), string(dir))) + " did not get " + setting + ": " + fault.Text(err))
	}
}
