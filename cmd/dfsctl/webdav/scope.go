package webdav

import (
	"dfs/cmd/dfsctl/webdav/access"
	"dfs/cmd/internal/filepage"
)

// scope tells the page what the visitor may do.
func (q *request) scope() filepage.Scope {
	s := filepage.Scope{Root: q.root, Prefix: q.prefix + "/", Title: q.title(), ReadOnly: !q.writes(),
		History: q.history(), File: q.file, Shared: q.shared, Until: q.row.Until, Account: q.account}
	s.UploadOnly = q.row.Kind == access.Upload
	if s.UploadOnly {
		s.Room = q.row.Limit - q.budgets.of(q.row).Load()
	}
	if q.writes() && q.o.Table != nil {
		s.Links = visitorLinks{q}
	}
	return s
}

// pageRoute answers a request of the page's scripts.
func (q *request) pageRoute() error {
	q.files.Serve(q.w, q.r, q.scope())
	return q.w.failure
}

// page sends the page for browsers.
func (q *request) page() error {
	return q.files.Page(q.w, q.r, q.scope(), q.name)
}
