package webdav

import (
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"dfs/cmd/internal/web/webdav/access"
)

func patchLine(name string, id, size, at int) string {
	return fmt.Sprintf("PATCH %s?upload=%016d&size=%d&at=%d", name, id, size, at)
}

// expectUploaded checks the bytes that the server has of an unfinished upload.
func (f *fixture) expectUploaded(want, line string, headers ...string) {
	f.Helper()
	h := f.request(202, line, "", headers...).Header()
	if h.Get("Upload-Offset")+" "+h.Get("Upload-Crc32") != fmt.Sprint(len(want), crc32.ChecksumIEEE([]byte(want))) {
		f.Errorf("%s: %v, want %q", line, h, want)
	}
}

func TestInterruptedUploadResumes(t *testing.T) {
	f := newFixture(t)
	f.requestWithBody(400, patchLine("/a", 1, 9, 0),
		io.MultiReader(strings.NewReader("123"), iotest.ErrReader(io.ErrUnexpectedEOF)))
	f.request(202, patchLine("/a", 1, 9, 6), "789")
	f.request(400, patchLine("/a", 1, 9, 3), "4567890")
	f.request(400, patchLine("/a", 1, 9, -1), "")
	f.request(400, "PATCH /a?upload=1&size=1&at=0", "x")
	f.request(405, "PATCH /a", "x")

	f.expectUploaded("123", patchLine("/a", 1, 9, 0))
	f.expectUploaded("", patchLine("/b", 1, 9, 0))
	f.expectUploaded("", patchLine("/a", 1, 9, 0), f.addLogin(access.Writer, "bob", ".", ""))
	f.request(403, patchLine("/a", 1, 9, 0), "", f.addLogin(access.Reader, "eve", ".", ""))
	f.expectTree()

	// A connection that hangs does not hold up the next one.
	f.requestWithBody(201, patchLine("/a", 1, 9, 3),
		bodyThenCall("45", func() { f.request(201, patchLine("/a", 1, 9, 2), "3456789") }))
	f.expectFile("a", "123456789")

	f.writeFile("a", "edited")
	f.request(201, patchLine("/a", 1, 9, 0), "123456789")
	f.request(201, patchLine("/a", 1, 9, 0)+"&cancel", "")
	f.expectFile("a", "edited")

	f.request(202, patchLine("/c", 2, 2, 0), "1", "If-None-Match: *")
	f.writeFile("c", "theirs")
	f.request(412, patchLine("/c", 2, 2, 1), "2", "If-None-Match: *")
	f.request(412, patchLine("/c", 2, 2, 0), "")
	f.expectFile("c", "theirs")
	f.requestWithBody(409, patchLine("/d", 4, 2, 0),
		bodyThenCall("1", func() { f.expectUploaded("", patchLine("/d", 4, 2, 0)+"&since=1") }))
	f.request(201, patchLine("/empty", 3, 0, 0), "")
	f.expectTree("a", "c", "empty")
}

func TestResumableUploadObeysUploadLinkLimit(t *testing.T) {
	const size = access.FileCostMin
	f := newFixture(t)
	f.writeFile("a", "private")
	name := f.addLink(access.Upload, ".", 2*size) + "a"
	for range 3 {
		f.expectBody(f.request(201, patchLine(name, 1, 3, 0), "new", "If-None-Match: *"), "!(2)")
	}

	f.request(202, patchLine(name, 2, size, 0), "x")
	f.request(413, patchLine(name, 3, size, 0), "x")
	f.request(204, patchLine(name, 2, size, 0)+"&cancel", "")
	f.request(410, patchLine(name, 2, size, 1), "x")

	f.request(202, patchLine(name, 4, size, 0), "x")
	f.uploads.expire(f.now.Add(pausedRetention + time.Second))
	f.expectUploaded("", patchLine(name, 4, size, 0))

	f.request(201, patchLine(name, 1, 3, 0), "new")
	f.request(403, patchLine(name+"/b", 5, 1, 0), "x")
	f.expectFile("a", "private")
	f.expectTree("a", "a (2)")
}

func TestPausedUploadsAreBounded(t *testing.T) {
	f := newFixture(t)
	bob := f.addLogin(access.Writer, "bob", ".", "")
	f.request(202, patchLine("/a", 0, 2, 0), "b", bob)
	for id := range pausedUploadsMax + 1 {
		f.request(202, patchLine("/a", id, 2, 0), "x")
	}

	f.expectUploaded("x", patchLine("/a", 1, 2, 0))
	f.expectUploaded("", patchLine("/a", 0, 2, 0))
	f.expectUploaded("b", patchLine("/a", 0, 2, 0), bob)
}
