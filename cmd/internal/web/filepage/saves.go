package filepage

import (
	"errors"
	"io/fs"
	"path"
	"strings"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// versionRequest returns a request about the file at l. A file that was moved into the scope brings no versions with
// it.
func (l driveLocation) versionRequest(id string) admin.VersionAsk {
	return admin.VersionAsk{Path: admin.Path(l.path), ID: id, Within: admin.Path(l.scopeRoot)}
}

// listSaves sends the list of `dfsctl versions`: the earlier contents of a file, from the trash and from snapshots.
func (pr *pageRequest) listSaves() error {
	loc, err := pr.locate(false)
	if err != nil {
		return err
	}
	list, err := loc.client.Versions(pr.r.Context(), loc.versionRequest(""))
	if errors.Is(err, fault.NotExist) || errors.Is(err, fault.IsDir) {
		list.Versions = []admin.FileVersion{}
	} else if err != nil {
		return err
	}
	for i, v := range list.Versions {
		list.Versions[i].Snapshot = cli.Printable(v.Snapshot)
	}
	return pr.sendJSON(map[string]any{"versions": list.Versions, "total": list.Total})
}

// locateSave returns the daemon, and the request for the version ?id of a file.
func (pr *pageRequest) locateSave() (loc driveLocation, req admin.VersionAsk, err error) {
	if info, err := pr.Root.Lstat(pr.name); err == nil && info.IsDir() {
		return loc, req, BadRequestError("only files have versions")
	}
	if pr.query("id") == "" {
		return loc, req, BadRequestError("the id of the version is missing")
	}
	loc, err = pr.locate(false)
	return loc, loc.versionRequest(pr.query("id")), err
}

// downloadSave sends the version ?id of a file, or a part of it.
func (pr *pageRequest) downloadSave() error {
	loc, req, err := pr.locateSave()
	if err != nil {
		return err
	}
	contents, v, err := admin.OpenVersion(pr.r.Context(), loc.client, req)
	if err != nil {
		return err
	}
	SetFileHeaders(pr.w, "application/octet-stream", "attachment", path.Base(pr.name))
	ServeContent(pr.w, pr.r, v.Saved, contents)
	return nil
}

// overwriteRefusedError is the reason why a file must stay as it is. The page then offers another name.
type overwriteRefusedError string

func (e overwriteRefusedError) Error() string { return string(e) }
func (e overwriteRefusedError) Unwrap() error { return fs.ErrExist }

// restoreSave gives a file the contents of its version ?id. With ?as they get that name, in the same directory.
func (pr *pageRequest) restoreSave() error {
	loc, req, err := pr.locateSave()
	if err != nil {
		return err
	}
	req.To, err = pr.targetPath(loc)
	if err != nil {
		return err
	}

	restored, err := loc.client.RestoreVersions(pr.r.Context(), req)
	switch {
	case errors.Is(err, fault.Refused):
		return overwriteRefusedError("Not restored: " + strings.TrimPrefix(fault.Text(err), "restore: ") + ".")
	case err != nil:
		return err
	case len(restored.Skips) > 0:
		return overwriteRefusedError("Not restored: " + restored.Skips[0].Reason + ".")
	}
	base := func(p admin.Path) string { return cli.Printable(path.Base(string(p))) }
	var outcome restoreOutcome
	outcome.noteIf(len(restored.Files) == 0, "%s has these contents already.", base(req.Path))
	for _, f := range restored.Files {
		outcome.noteIf(true, "Restored %s.", base(f.Path))
		outcome.noteIf(f.Aside != "", "The version that was there is now %s.", base(f.Aside))
		outcome.noteIf(f.Aside == "" && !f.New, "The version that was there is now in the list.")
		outcome.noteIf(f.Narrowed, "Only those who could read this version may read the file now.")
	}
	return pr.sendJSON(outcome)
}
