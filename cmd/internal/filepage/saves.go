package filepage

import (
	"errors"
	"io/fs"
	"net/http"
	"path"

	"dfs/cluster/admin"
	"dfs/cmd/internal/cli"
	"dfs/net/fault"
)

// version returns a request about the file at p. A file that was moved into the scope brings no versions with it.
func (p place) version(id string) admin.VersionAsk {
	return admin.VersionAsk{Path: admin.Path(p.path), ID: id, Within: admin.Path(p.top)}
}

// saves sends the list of `dfsctl versions`: the earlier contents of a file, from the trash and from snapshots.
func (q *request) saves() error {
	p, err := q.locate(false)
	if err != nil {
		return err
	}
	l, err := p.client.Versions(q.r.Context(), p.version(""))
	if errors.Is(err, fault.NotExist) || errors.Is(err, fault.IsDir) {
		l.Versions = []admin.FileVersion{}
	} else if err != nil {
		return err
	}
	for i, v := range l.Versions {
		l.Versions[i].Snapshot = cli.Printable(v.Snapshot)
	}
	return q.answer(map[string]any{"versions": l.Versions, "total": l.Total})
}

// locateSave returns the daemon, and the request for the version ?id of a file.
func (q *request) locateSave() (p place, ask admin.VersionAsk, err error) {
	if info, err := q.Root.Lstat(q.name); err == nil && info.IsDir() {
		return p, ask, Refusal("only files have versions")
	}
	if q.query("id") == "" {
		return p, ask, Refusal("the id of the version is missing")
	}
	p, err = q.locate(false)
	return p, p.version(q.query("id")), err
}

// downloadSave sends the version ?id of a file, or a part of it.
func (q *request) downloadSave() error {
	p, ask, err := q.locateSave()
	if err != nil {
		return err
	}
	contents, v, err := admin.OpenVersion(q.r.Context(), p.client, ask)
	if err != nil {
		return err
	}
	Announce(q.w, "application/octet-stream", "attachment", path.Base(q.name))
	http.ServeContent(q.w, q.r, "", v.Saved, contents)
	return nil
}

// irreplaceable is the reason why a file must stay as it is. The page then offers another name.
type irreplaceable string

func (e irreplaceable) Error() string { return string(e) }
func (e irreplaceable) Unwrap() error { return fs.ErrExist }

// restoreSave gives a file the contents of its version ?id. With ?as they get that name, in the same directory.
func (q *request) restoreSave() error {
	p, ask, err := q.locateSave()
	if err != nil {
		return err
	}
	ask.To, err = q.otherName(p)
	if err != nil {
		return err
	}

	r, err := p.client.RestoreVersions(q.r.Context(), ask)
	switch {
	case errors.Is(err, fault.Refused):
		return irreplaceable("Not restored: " + fault.Text(err) + ".")
	case err != nil:
		return err
	case len(r.Skips) > 0:
		return irreplaceable("Not restored: " + r.Skips[0].Reason + ".")
	}
	base := func(p admin.Path) string { return cli.Printable(path.Base(string(p))) }
	var o outcome
	o.note(len(r.Files) == 0, "%s has these contents already.", base(ask.Path))
	for _, f := range r.Files {
		o.note(true, "Restored %s.", base(f.Path))
		o.note(f.Aside != "", "The version that was there is now %s.", base(f.Aside))
		o.note(f.Aside == "" && !f.New, "The version that was there is now in the list.")
		o.note(f.Narrowed, "Only those who could read this version may read the file now.")
	}
	return q.answer(o)
}
