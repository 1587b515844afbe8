package webdav

import (
	"testing"

	"dfs/cmd/internal/web/once"
	"dfs/cmd/internal/web/webdav/access"
)

func TestRepeatedChangeIsAnsweredOnlyToItsLogin(t *testing.T) {
	const id = once.Header + ": 1"
	f := newFixture(t)
	f.writeFile("home/a", "old")
	ann := f.addLogin(access.Writer, "ann", "home", "")
	bob := f.addLogin(access.Writer, "bob", "home", "")
	reader := f.addLogin(access.Reader, "eve", "home", "")

	f.request(401, "DELETE /a", "", id, noPassword)
	f.request(204, "DELETE /a", "", id, ann)

	f.request(401, "DELETE /a", "", id, noPassword)
	f.request(403, "DELETE /a", "", id, reader)
	f.request(404, "DELETE /a", "", id, bob)
	f.request(404, "DELETE /a", "", id)
	f.request(404, "DELETE /a", "", ann)

	f.writeFile("home/a", "new")
	f.request(204, "DELETE /a", "", id, ann)
	f.expectFile("home/a", "new")
}
