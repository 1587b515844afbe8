package webdav

import (
	"os"
	"testing"

	"dfs/cmd/internal/web/webdav/access"
)

func TestOtherUnicodeFormMatchesExceptForSyncClients(t *testing.T) {
	const one, two, mac = "%C3%BC", "u%CC%88", "User-Agent: WebDAVFS/3.0.0"
	f := newFixture(t)
	f.writeFile("ü/ü", "first")
	f.expectBody(f.request(200, "GET /"+two+"/"+two, ""), "first")
	for _, client := range []string{mac, f.addLogin(access.Reader, "tv", ".", "")} {
		f.expectBody(f.request(207, "PROPFIND /"+two, "", "Depth: 1", client), ">/"+two+"/<", ">/"+two+"/"+one+"<")
	}

	// A program that synchronises changes the spelling.
	f.request(404, "PROPFIND /"+one+"/"+two, "", "Depth: 0")
	f.request(201, "PUT /"+one+"/"+two, "second")
	f.request(204, "DELETE /"+one+"/"+one, "")
	f.request(404, "DELETE /"+one+"/"+one, "")
	f.expectFile("ü/u\u0308", "second")

	token := f.request(200, "LOCK /"+two+"/"+one, writeLock, mac).Header().Get("Lock-Token")
	f.request(423, "PUT /"+one+"/"+two, "x")
	f.request(204, "PUT /"+two+"/"+one, "third", mac, "If: </"+two+"/"+one+"> ("+token+")")
	f.request(204, "UNLOCK /"+two+"/"+one, "", mac, "Lock-Token: "+token)
	f.request(201, "MOVE /"+two+"/"+two, "", mac, "Destination: /"+two+"/"+one)
	f.request(405, "MKCOL /"+two+"?any-spelling", "")
	f.request(201, "PUT "+f.addLink(access.Upload, "ü", 1<<20)+two, "x")
	f.expectFile("ü/ü", "third")
	f.expectTree("ü", "ü/u\u0308 (2)", "ü/ü")

	ann := f.addLogin(access.Writer, "ann", "ü", "")
	f.must(os.Rename(f.path("ü"), f.path("u\u0308")))
	f.request(503, "GET /"+one, "", ann)
}
