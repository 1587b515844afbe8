package webdav

import (
	"net/http"

	"dfs/cmd/internal/web/filepage"
	"dfs/cmd/internal/web/webdav/access"
)

// equatesSpellings reports whether the client takes both spellings of an accent for one name: Finder and the page do.
func (q *request) equatesSpellings() bool {
	return q.isFromMac() || q.r.URL.Query().Has("any-spelling")
}

// resolveSpelling lets the request's name lead to its other spelling, unless that could mislead the client into
// deleting the only file. DESIGN.md says how.
func (q *request) resolveSpelling() {
	q.clientName = q.name
	if q.credential.Kind == access.File || q.credential.Kind == access.Upload {
		return
	}
	if q.equatesSpellings() || !q.canWrite() || q.r.Method == http.MethodGet || q.r.Method == http.MethodHead {
		q.name = filepage.MatchSpelling(q.root, q.name)
	}
}

// inClientSpelling returns the request's name, or one below it, in the client's spelling.
func (q *request) inClientSpelling(name string) string {
	if q.clientName == q.name {
		return name
	}
	return q.clientName + name[len(q.name):]
}
