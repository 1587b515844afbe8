package webdav

import (
	"os"
	"testing"

	"dfs/cmd/internal/web/webdav/access"
)

func TestOtherUnicodeFormMatchesExceptForSyncClients(t *testing.T) {
	const composed, decomposed, mac = "%C3%BC", "u%CC%88", "User-Agent: WebDAVFS/3.0.0"
	f := newFixture(t)
	f.writeFile("ü/ü", "first")
	f.expectBody(f.request(200, "GET /"+decomposed+"/"+decomposed, ""), "first")
	for _, client := range []string{mac, f.addLogin(access.Reader, "tv", ".", "")} {
		f.expectBody(f.request(207, "PROPFIND /"+decomposed, "", "Depth: 1", client), ">/"+decomposed+"/<",
			">/"+decomposed+"/"+composed+"<")
	}

	// A program that synchronises changes the spelling.
	f.request(404, "PROPFIND /"+composed+"/"+decomposed, "", "Depth: 0")
	f.request(201, "PUT /"+composed+"/"+decomposed, "second")
	f.request(204, "DELETE /"+composed+"/"+composed, "")
	f.request(404, "DELETE /"+composed+"/"+composed, "")
	f.expectFile("ü/u\u0308", "second")

	token := f.request(200, "LOCK /"+decomposed+"/"+composed, writeLock, mac).Header().Get("Lock-Token")
	f.request(423, "PUT /"+composed+"/"+decomposed, "x")
	f.request(204, "PUT /"+decomposed+"/"+composed, "third", mac, "If: </"+decomposed+"/"+composed+"> ("+token+")")
	f.request(204, "UNLOCK /"+decomposed+"/"+composed, "", mac, "Lock-Token: "+token)
	f.request(201, "MOVE /"+decomposed+"/"+decomposed, "", mac, "Destination: /"+decomposed+"/"+composed)
	f.request(405, "MKCOL /"+decomposed+"?any-spelling", "")
	f.request(201, "PUT "+f.addLink(access.Upload, "ü", 1<<20)+decomposed, "x")
	f.expectFile("ü/ü", "third")
	f.expectTree("ü", "ü/u\u0308 (2)", "ü/ü")

	ann := f.addLogin(access.Writer, "ann", "ü", "")
	f.must(os.Rename(f.path("ü"), f.path("u\u0308")))
	f.request(503, "GET /"+composed, "", ann)
}
