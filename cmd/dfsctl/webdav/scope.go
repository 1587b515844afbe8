package webdav

import (
	"dfs/cmd/dfsctl/webdav/access"
	"dfs/cmd/internal/filepage"
)

// pageScope tells the page what the visitor may do.
func (q *request) pageScope() filepage.RequestAccessScope {
	s := filepage.RequestAccessScope{Root: q.root, Prefix: q.prefix + "/", Title: q.title(), ReadOnly: !q.canWrite(),
		History: q.canSeeHistory(), File: q.file, Shared: q.shared, Until: q.row.Until, Account: q.account}
	s.UploadOnly = q.row.Kind == access.Upload
	if s.UploadOnly {
		s.Room = q.row.Limit - q.budgets.usedBytes(q.row).Load()
	}
	if q.canWrite() && q.opts.Table != nil {
		s.Links = userShareLinkStore{q}
	}
	return s
}

// servePageAPI answers a request of the page's scripts.
func (q *request) servePageAPI() error {
	q.files.Serve(q.w, q.r, q.pageScope())
	return q.w.failure
}

// servePage sends the page for browsers.
func (q *request) servePage() error {
	return q.files.ServePage(q.w, q.r, q.pageScope(), q.name)
}
