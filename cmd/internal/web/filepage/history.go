package filepage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/copying/restore"
	"dfs/cmd/internal/host/mounttab"
	"dfs/cmd/internal/host/peerconf"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// driveLocation is a name of the scope as the daemon knows it. The daemon follows no symbolic links, and checks the
// rights of its client.
type driveLocation struct {
	client     *admin.Client
	path       string // in the drive
	scopeRoot  string // of the scope, in the drive
	mountPoint string // where the whole drive is mounted, or ""
}

// locate finds a name in the drive. The last element of the name is followed only with follow.
func (pr *pageRequest) locate(follow bool) (loc driveLocation, err error) {
	dir := pr.name
	base := ""
	if !follow {
		dir = path.Dir(pr.name)
		base = path.Base(pr.name)
	}
	if dir, err = Resolve(pr.Root, dir); err != nil {
		return loc, err
	}

	top, err := pathOf(pr.Root)
	if err != nil {
		return loc, err
	}

	mounts, err := peerconf.Drives()
	if err != nil {
		return loc, err
	}
	m, pathInDrive, ok := mounttab.Containing(mounts, top)
	if !ok {
		return loc, errors.New("the folder is not on a mounted drive")
	}

	pathInDrive, err = m.Locate(pathInDrive)
	driveMount, _ := mounttab.WholeDrive(mounts, m.Data)
	clientName := "webdav"
	if pr.Dashboard {
		clientName = "dashboard"
	}

	client := admin.NewClient(m.Data)
	if pr.Account != nil {
		client = admin.NewClientAs(pr.r.Context(), m.Data, pr.Account)
	}
	if pr.Guest {
		client = admin.ForGuest(client)
	}
	pr.location = driveLocation{
		client:     client.Through(clientName),
		path:       path.Join(pathInDrive, dir, base),
		scopeRoot:  path.Join("/", pathInDrive),
		mountPoint: driveMount.Point,
	}
	return pr.location, err
}

// relativeTo returns the path of name relative to dir, which is "" for dir itself. ok is false for other names.
func relativeTo(dir, name string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path.Join("/", name)+"/", strings.TrimSuffix(path.Join("/", dir), "/")+"/")
	return strings.Trim(rest, "/"), ok
}

// trashEntry is a name in the trash. A directory stands for everything that was in it.
type trashEntry struct {
	ID      string         `json:"id"`
	Name    string         `json:"name"` // relative to the listed directory
	Path    string         `json:"path"` // as in dirEntry
	Dir     bool           `json:"dir"`
	Size    int64          `json:"size"`
	Removed time.Time      `json:"removed"`
	Expires time.Time      `json:"expires"`
	By      *admin.Remover `json:"by,omitempty"`

	Versions int `json:"versions,omitempty"` // of a file, for which it stands; 0 if it was not replaced but removed
}

// youngAge is the age below which the trash may keep a file only briefly.
const youngAge = time.Duration(meta.BriefLife)

const trashEntriesMax = 2000 // entries of the trash that are read at once

// listTrash sends the newest removals below a directory, and the rules of its trash. With ?rules it sends only those.
// With ?brief it only counts temporary files and older versions.
func (pr *pageRequest) listTrash() error {
	rulesOnly := pr.r.URL.Query().Has("rules")
	if !rulesOnly && !pr.canRestore() {
		return fs.ErrPermission
	}
	loc, err := pr.locate(true)
	if err != nil {
		return err
	}

	req := admin.TrashAsk{Path: admin.Path(loc.path), Limit: trashEntriesMax, Brief: pr.r.URL.Query().Has("brief")}
	if rulesOnly {
		req.Limit = 1
		req.Shallow = true
	}

	list, err := loc.client.ListTrash(pr.r.Context(), req)
	if err == nil && list.More && !req.Shallow { // one large removal must not hide those of the directory itself
		var directEntries admin.TrashList
		req.Shallow = true
		req.Before = list.Entries[len(list.Entries)-1].ID
		directEntries, err = loc.client.ListTrash(pr.r.Context(), req)
		list.Entries = append(list.Entries, directEntries.Entries...)
	}

	if err != nil {
		return err
	}

	if rulesOnly {
		return pr.sendJSON(map[string]any{
			"keep":        list.Keep,
			"keep_least":  list.KeepLeast,
			"keep_young":  trash.FormatRetention(meta.BriefRetention),
			"young_until": trash.FormatRetention(meta.TrashRetention(youngAge / time.Second)),
		})
	}
	return pr.sendJSON(map[string]any{
		"keep":             list.Keep,
		"keep_least":       list.KeepLeast,
		"more":             list.More,
		"total":            list.Total,
		"hidden_temporary": list.Temporary,
		"hidden_versions":  list.Older,
		"entries":          pr.foldTrashEntries(loc.path, list.Entries),
	})
}

// foldTrashEntries folds entries into their removed directories. The newest entry is first, so a directory precedes its
// names.
func (pr *pageRequest) foldTrashEntries(dir string, entries []admin.TrashEntry) []*trashEntry {
	folded := []*trashEntry{}
	foldedByDir := map[string]*trashEntry{}
	for _, e := range entries {
		if e.Name != nil {
			e.Path = string(e.Name)
		}
		name, ok := relativeTo(dir, e.Path)
		if !ok || name == "" || slices.ContainsFunc(strings.Split(name, "/"), cluster.IsStaged) {
			continue
		}

		top := foldedByDir[path.Dir(name)]
		if top == nil {
			top = &trashEntry{
				ID:      e.ID,
				Name:    cli.Printable(name),
				Path:    escapePath(path.Join(pr.name, name)),
				Dir:     e.Type == "directory",
				Removed: e.Removed,
				Expires: e.Expires,
				By:      e.By,
			}
			if e.Replaced {
				top.Versions = 1 + e.Older
			}
			folded = append(folded, top)
		}
		if e.Type == "directory" {
			foldedByDir[name] = top
		} else {
			top.Size += e.Size
		}
	}
	return folded
}

// restoreOutcome is the result of a restore, in sentences.
type restoreOutcome struct {
	Notes      []string `json:"notes"`
	Incomplete bool     `json:"incomplete"`
}

func (o *restoreOutcome) noteIf(applies bool, format string, args ...any) {
	if applies {
		o.Notes = append(o.Notes, fmt.Sprintf(format, args...))
	}
}

// errTop refuses a restore of the top, which would make a name beside it and so outside of the scope.
const errTop = BadRequestError("the top folder cannot be restored as a whole; restore the names in it")

// targetPath returns the path of the name ?as beside p, or "" if the request has none.
func (pr *pageRequest) targetPath(p driveLocation) (admin.Path, error) {
	as := pr.query("as")
	if as == "" {
		return "", nil
	}
	if as != path.Base(CleanRelative(as)) || as == "." || isHistory(as) || cluster.IsStaged(as) {
		return "", BadRequestError("no file can have this name")
	}
	return admin.Path(path.Join(path.Dir(p.path), as)), nil
}

// restoreRemoved brings the entry ?id back from the trash. With ?as it gets that name, in the same directory.
func (pr *pageRequest) restoreRemoved() error {
	if pr.name == "." {
		return errTop
	}
	loc, err := pr.locate(false)
	if err != nil {
		return err
	}

	req := admin.TrashAsk{Path: admin.Path(loc.path), ID: pr.query("id")}
	req.To, err = pr.targetPath(loc)
	if err != nil {
		return err
	}

	restored, err := loc.client.RestoreTrash(pr.r.Context(), req)
	if errors.Is(err, fault.Permission) && req.To != "" && pr.restoreSave() == nil { // a closed copy may be possible
		return nil
	}
	if err != nil {
		return err
	}

	if restored.Files+restored.Directories == 0 && len(restored.Examples) > 0 {
		if restored.Examples[0].Cause == admin.SkippedDenied {
			return fs.ErrPermission
		}
		return fs.ErrExist
	}

	outcome := restoreOutcome{Incomplete: restored.Missing+restored.Skipped > 0}
	outcome.noteIf(true, "Restored %s.", cli.Printable(path.Base(restored.Path)))
	outcome.noteIf(restored.Narrowed, "Only those who could read it before may read it now.")
	outcome.noteIf(restored.Skipped > 0, "Not restored: %s, taken or not yours.", cli.Count(restored.Skipped, "name"))
	outcome.noteIf(restored.Earlier > 0, "Left in the trash: %s removed earlier.", cli.Count(restored.Earlier, "name"))
	outcome.noteIf(restored.Missing > 0, "The trash had already dropped %s; look in the snapshots.",
		cli.Count(restored.Missing, "name"))
	return pr.sendJSON(outcome)
}

// snapshotVersion is a file or a folder in a snapshot. For a folder, Time is that of the snapshot.
type snapshotVersion struct {
	Snapshot string    `json:"snapshot"` // its id
	Name     string    `json:"name"`     // of the snapshot
	Time     time.Time `json:"time"`
	Size     int64     `json:"size"`
}

// listVersions sends the snapshots that have a folder, or the differing versions of a file. The newest is first.
func (pr *pageRequest) listVersions() error {
	loc, err := pr.locate(true)
	if err != nil {
		return err
	}
	doc, err := loc.client.Snapshots(pr.r.Context(), loc.path)
	if err != nil && !errors.Is(err, fault.NotExist) {
		return err
	}
	list := []snapshotVersion{}
	for _, v := range doc.Versions {
		list = append(list, snapshotVersion{v.Snapshot.ID, cli.Printable(v.Snapshot.Name), v.Mtime, v.Size})
	}
	for _, s := range doc.Snapshots {
		if _, has := relativeTo(string(s.Dir), loc.path); has && !doc.File {
			list = append(list, snapshotVersion{s.ID, cli.Printable(s.Name), s.Time, 0})
		}
	}
	slices.Reverse(list)
	return pr.sendJSON(map[string]any{"versions": list, "snapshots": len(doc.Snapshots)})
}

// findVersion finds the request's name in ?snapshot. That may be the snapshot of a directory above the scope.
func (pr *pageRequest) findVersion(follow bool) (loc driveLocation, version admin.Version, err error) {
	if loc, err = pr.locate(follow); err == nil && loc.mountPoint == "" {
		err = errors.New("only a part of the drive is mounted here; use dfsctl snapshot restore on another machine")
	}
	if err == nil {
		version, err = loc.client.FindInSnapshot(pr.r.Context(), loc.path, pr.query("snapshot"))
	}
	return loc, version, err
}

// sendFromSnapshot sends a file as it is in ?snapshot, or the list of a folder with paths that are relative to it.
func (pr *pageRequest) sendFromSnapshot() error {
	loc, version, err := pr.findVersion(true)
	if err != nil {
		return err
	}

	dir := string(version.At)
	snapshotReq := &pageRequest{
		Handler:            pr.Handler,
		RequestAccessScope: RequestAccessScope{History: true},
		w:                  pr.w,
		r:                  pr.r,
		name:               ".",
	}
	send := snapshotReq.list
	if version.Type != "directory" {
		snapshotReq.name = path.Base(dir)
		snapshotReq.File = path.Base(dir)
		dir = path.Dir(dir)
		send = snapshotReq.download
	}

	f, _, err := mounttab.OpenInDrive(loc.mountPoint, dir, false)
	if err != nil {
		return err
	}
	defer f.Close()
	snapshotReq.Root, err = os.OpenRoot(mounttab.PathOfOpen(f))
	if err != nil {
		return err
	}
	defer snapshotReq.Root.Close()
	if err := snapshotReq.checkInScope(snapshotReq.name); err != nil {
		return err
	}
	return send()
}

// restoreVersion makes a name what it was in ?snapshot. The present version stays beside it.
func (pr *pageRequest) restoreVersion() error {
	if pr.name == "." {
		return errTop
	}
	loc, version, err := pr.findVersion(false)
	if err != nil {
		return err
	}
	localPath := func(name string) string { return filepath.Join(loc.mountPoint+string(filepath.Separator), name) }
	restored, err := restore.Run(pr.r.Context(), localPath(string(version.At)), localPath(loc.path),
		restore.Options{
			InPlace:  true,
			Depth:    strings.Count(string(version.At[len(version.Snapshot.At):]), "/"),
			Mount:    loc.mountPoint,
			Ino:      version.Ino,
			Anchored: version.Anchored,
			Excluded: version.Excluded,
		})
	if err != nil && restored.Aside == "" {
		return err
	}

	outcome := restoreOutcome{Incomplete: err != nil || restored.Unreadable > 0}
	outcome.noteIf(err == nil, "Restored %s.", cli.Printable(path.Base(pr.name)))
	if err != nil {
		outcome.noteIf(true, "The restore has failed: %s.", pr.visibleText(err))
	}
	for _, aside := range slices.Concat([]string{restored.Aside}, restored.AsideToo, restored.Displaced) {
		name, _ := relativeTo(filepath.ToSlash(localPath(path.Dir(loc.path))), filepath.ToSlash(aside))
		outcome.noteIf(aside != "", "The version that was there is now %s.", cli.Printable(name))
	}
	outcome.noteIf(len(restored.LeftAlone) > 0, "Folders that the snapshot leaves out stay as they are.")
	outcome.noteIf(restored.Unreadable > 0, "Left out: %s that you may not read.",
		cli.Count(restored.Unreadable, "file"))
	outcome.noteIf(len(restored.Unset) > 0, "Some owners or other attributes could not be restored.")
	return pr.sendJSON(outcome)
}
