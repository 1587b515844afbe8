package filepage

import (
	"archive/zip"
	"bytes"
	"cmp"
	"compress/flate"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"dfs/net/testenv"
)

func TestDeflatedSizeIsExact(t *testing.T) {
	for _, size := range []int64{0, 1, 65534, 65535, 65536, 2 * 65535, 1 << 20} {
		var out bytes.Buffer
		w, _ := flate.NewWriter(&out, flate.NoCompression)
		w.Write(make([]byte, size))
		w.Close()
		if int64(out.Len()) != deflatedSize(size) {
			t.Errorf("%d bytes become %d, not %d", size, out.Len(), deflatedSize(size))
		}
	}
}

// pipedResponse is a response that goes into a pipe. Its last bytes can be read again.
type pipedResponse struct {
	http.ResponseWriter
	pipe io.Writer
	size int64
	last []byte
}

func (p *pipedResponse) Write(b []byte) (int, error) {
	tail := func(b []byte) []byte { return b[max(0, len(b)-4096):] }
	p.size += int64(len(b))
	p.last = append(tail(p.last), tail(b)...)
	return p.pipe.Write(b)
}

func (p *pipedResponse) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(p.last).ReadAt(b, at-p.size+int64(len(p.last)))
}

func TestZipWithHugeFileCanBeStreamed(t *testing.T) {
	testenv.NeedAll(t, "it sends 4 GiB")
	bsdtar := exec.Command("bsdtar", "-xvOf", "-")
	if bsdtar.Err != nil {
		t.Skip("needs bsdtar")
	}
	const size = math.MaxUint32 - 1000 // only the headers of its blocks take it over the limit

	p := newPageFixture(t)
	p.createFiles("a", "huge", "z")

	var stderr strings.Builder
	bsdtar.Stderr = &stderr
	pipe, err := bsdtar.StdinPipe()
	if err = cmp.Or(err, os.Truncate(p.drive+"/huge", size), bsdtar.Start()); err != nil {
		t.Fatal(err)
	}

	w := &pipedResponse{ResponseWriter: httptest.NewRecorder(), pipe: pipe}
	p.handler.Serve(w, httptest.NewRequest("GET", "/zip/?only=a&only=huge&only=z", nil), p.scope)
	if err := cmp.Or(pipe.Close(), bsdtar.Wait()); err != nil || !strings.Contains(stderr.String(), "files/z") {
		t.Errorf("bsdtar: %v: %s", err, &stderr)
	}
	if archive, err := zip.NewReader(w, w.size); err != nil || archive.File[1].UncompressedSize64 != size {
		t.Errorf("the directory at the end is wrong: %v", err)
	}
}

// truncatingResponse is a response that empties a file whenever a part of the body arrives.
type truncatingResponse struct {
	http.ResponseWriter
	path string
}

func (r truncatingResponse) Write(b []byte) (int, error) { return len(b), os.Truncate(r.path, 0) }

func TestZipFailsIfFileShrinks(t *testing.T) {
	p := newPageFixture(t)
	w := truncatingResponse{httptest.NewRecorder(), p.drive + "/log"}
	if err := os.WriteFile(w.path, make([]byte, 8*zipChunk), 0o600); err != nil {
		t.Fatal(err)
	}

	defer func() {
		if got := recover(); got != http.ErrAbortHandler {
			t.Errorf("the download ended with %v, want it aborted", got)
		}
	}()
	p.handler.Serve(w, httptest.NewRequest("GET", "/zip/", nil), p.scope)
}
