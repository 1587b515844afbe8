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

func piece(name string, id, size, at int) string {
	return fmt.Sprintf("PATCH %s?upload=%016d&size=%d&at=%d", name, id, size, at)
}

// arrived checks the bytes that the server has of an unfinished upload.
func (f *fixture) arrived(want, line string, headers ...string) {
	f.Helper()
	h := f.ask(202, line, "", headers...).Header()
	if h.Get("Upload-Offset")+" "+h.Get("Upload-Crc32") != fmt.Sprint(len(want), crc32.ChecksumIEEE([]byte(want))) {
		f.Errorf("%s: %v, want %q", line, h, want)
	}
}

func TestAnUploadResumes(t *testing.T) {
	f := newFixture(t)
	f.send(400, piece("/a", 1, 9, 0), io.MultiReader(strings.NewReader("123"), iotest.ErrReader(io.ErrUnexpectedEOF)))
	f.ask(202, piece("/a", 1, 9, 6), "789")
	f.ask(400, piece("/a", 1, 9, 3), "4567890")
	f.ask(400, piece("/a", 1, 9, -1), "")
	f.ask(400, "PATCH /a?upload=1&size=1&at=0", "x")
	f.ask(405, "PATCH /a", "x")

	f.arrived("123", piece("/a", 1, 9, 0))
	f.arrived("", piece("/b", 1, 9, 0))
	f.arrived("", piece("/a", 1, 9, 0), f.login(access.Writer, "bob", ".", ""))
	f.ask(403, piece("/a", 1, 9, 0), "", f.login(access.Reader, "eve", ".", ""))
	f.tree()

	// A connection that hangs does not hold up the next one.
	f.send(201, piece("/a", 1, 9, 3), during("45", func() { f.ask(201, piece("/a", 1, 9, 2), "3456789") }))
	f.has("a", "123456789")

	f.write("a", "edited")
	f.ask(201, piece("/a", 1, 9, 0), "123456789")
	f.ask(201, piece("/a", 1, 9, 0)+"&cancel", "")
	f.has("a", "edited")

	f.ask(202, piece("/c", 2, 2, 0), "1", "If-None-Match: *")
	f.write("c", "theirs")
	f.ask(412, piece("/c", 2, 2, 1), "2", "If-None-Match: *")
	f.ask(412, piece("/c", 2, 2, 0), "")
	f.has("c", "theirs")
	f.send(409, piece("/d", 4, 2, 0), during("1", func() { f.arrived("", piece("/d", 4, 2, 0)+"&since=1") }))
	f.ask(201, piece("/empty", 3, 0, 0), "")
	f.tree("a", "c", "empty")
}

func TestResumingAtAnUploadLink(t *testing.T) {
	const size = access.FileCostMin
	f := newFixture(t)
	f.write("a", "private")
	name := f.link(access.Upload, ".", 2*size) + "a"
	for range 3 {
		f.says(f.ask(201, piece(name, 1, 3, 0), "new", "If-None-Match: *"), "!(2)")
	}

	f.ask(202, piece(name, 2, size, 0), "x")
	f.ask(413, piece(name, 3, size, 0), "x")
	f.ask(204, piece(name, 2, size, 0)+"&cancel", "")
	f.ask(410, piece(name, 2, size, 1), "x")

	f.ask(202, piece(name, 4, size, 0), "x")
	f.uploads.expire(f.now.Add(pausedRetention + time.Second))
	f.arrived("", piece(name, 4, size, 0))

	f.ask(201, piece(name, 1, 3, 0), "new")
	f.ask(403, piece(name+"/b", 5, 1, 0), "x")
	f.has("a", "private")
	f.tree("a", "a (2)")
}

func TestPausedUploadsAreBounded(t *testing.T) {
	f := newFixture(t)
	bob := f.login(access.Writer, "bob", ".", "")
	f.ask(202, piece("/a", 0, 2, 0), "b", bob)
	for id := range pausedUploadsMax + 1 {
		f.ask(202, piece("/a", id, 2, 0), "x")
	}

	f.arrived("x", piece("/a", 1, 2, 0))
	f.arrived("", piece("/a", 0, 2, 0))
	f.arrived("b", piece("/a", 0, 2, 0), bob)
}
