package webdav

import (
	"os"
	"testing"

	"dfs/cmd/internal/web/webdav/access"
)

func TestTheOtherSpelling(t *testing.T) {
	const one, two, mac = "%C3%BC", "u%CC%88", "User-Agent: WebDAVFS/3.0.0"
	f := newFixture(t)
	f.write("ü/ü", "first")
	f.says(f.ask(200, "GET /"+two+"/"+two, ""), "first")
	for _, client := range []string{mac, f.login(access.Reader, "tv", ".", "")} {
		f.says(f.ask(207, "PROPFIND /"+two, "", "Depth: 1", client), ">/"+two+"/<", ">/"+two+"/"+one+"<")
	}

	// A program that synchronises changes the spelling.
	f.ask(404, "PROPFIND /"+one+"/"+two, "", "Depth: 0")
	f.ask(201, "PUT /"+one+"/"+two, "second")
	f.ask(204, "DELETE /"+one+"/"+one, "")
	f.ask(404, "DELETE /"+one+"/"+one, "")
	f.has("ü/u\u0308", "second")

	token := f.ask(200, "LOCK /"+two+"/"+one, writeLock, mac).Header().Get("Lock-Token")
	f.ask(423, "PUT /"+one+"/"+two, "x")
	f.ask(204, "PUT /"+two+"/"+one, "third", mac, "If: </"+two+"/"+one+"> ("+token+")")
	f.ask(204, "UNLOCK /"+two+"/"+one, "", mac, "Lock-Token: "+token)
	f.ask(201, "MOVE /"+two+"/"+two, "", mac, "Destination: /"+two+"/"+one)
	f.ask(405, "MKCOL /"+two+"?any-spelling", "")
	f.ask(201, "PUT "+f.link(access.Upload, "ü", 1<<20)+two, "x")
	f.has("ü/ü", "third")
	f.tree("ü", "ü/u\u0308 (2)", "ü/ü")

	ann := f.login(access.Writer, "ann", "ü", "")
	f.must(os.Rename(f.path("ü"), f.path("u\u0308")))
	f.ask(503, "GET /"+one, "", ann)
}
