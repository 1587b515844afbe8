package webdav

import (
	"net/http"
	"strings"

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
)

// pageScope tells the page what the visitor may do.
func (q *request) pageScope() filepage.RequestAccessScope {
	s := filepage.RequestAccessScope{
		Root:     q.root,
		Prefix:   q.urlPrefix + "/",
		Title:    q.title(),
		ReadOnly: !q.canWrite(),
		History:  q.seesHistory,
		File:     q.sharedFile,
		Shared:   q.sharedInfo,
		Until:    q.credential.Until,
		Account:  q.account,
		Guest:    q.isGuest(),
	}
	s.UploadOnly = q.credential.Kind == access.Upload
	if s.UploadOnly {
		s.Room = q.credential.Limit - q.uploadQuotas.usedBytes(q.credential).Load()
	}
	if q.canWrite() && q.opts.Table != nil {
		s.Links = userShareLinkStore{q}
	}
	return s
}

// servePageAPI answers a request of the page's scripts.
func (q *request) servePageAPI() error {
	q.pageHandler.Serve(q.w, q.r, q.pageScope())
	return q.w.readFromErr
}

// servePage sends the page for browsers.
func (q *request) servePage() error {
	return q.pageHandler.ServePage(q.w, q.r, q.pageScope(), q.name)
}

// pageRoutesName is the name that the page takes in the visitor's root. No client could open a folder of that name.
var pageRoutesName = strings.TrimSuffix(filepage.Routes, "/")

var errPageRoutesName = statusError{http.StatusForbidden, "dfs uses this name for its web page"}
