package dashboard

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"dfs/cluster/admin"
)

// countingFiles counts the names that exist in it. Its downloads fail halfway.
type countingFiles struct{ names atomic.Int32 }

func (f *countingFiles) add(n int32) error {
	f.names.Add(n)
	return nil
}

func (f *countingFiles) PutFile(context.Context, admin.FileAsk, io.Reader) error { return f.add(1) }
func (f *countingFiles) MakePrivateDir(context.Context, string) error            { return f.add(1) }
func (f *countingFiles) RemoveFile(context.Context, string) error                { return f.add(-1) }

func (f *countingFiles) GetFile(_ context.Context, _ string, use func(admin.FileEntry, io.Reader) error) error {
	return use(admin.FileEntry{Size: 2}, io.MultiReader(strings.NewReader("a"), iotest.ErrReader(io.ErrClosedPipe)))
}

// startWithCountingFiles serves a drive whose new folders get a mode.
func startWithCountingFiles(t *testing.T, mode string) (pageFixture, *countingFiles) {
	files := &countingFiles{}
	return startDashboard(t, Options{
		Files: func(context.Context) (FileTransfer, error) { return files, nil },
		Command: func(_ context.Context, args []string, _ io.Reader, out, _ io.Writer) int {
			fmt.Fprintf(out, `{"mode":%q}`, mode)
			return strings.Count(args[len(args)-1], "policy=wrong")
		},
	}), files
}

func TestRefusedDropLeavesNoFiles(t *testing.T) {
	const layout = "?unit=1&copies=2&policy="
	for _, c := range []struct {
		route, mode string
		size, code  int
		names       int32
	}{
		{"a" + layout + "balanced", "0700", dropExtentsMax, http.StatusCreated, 2},
		{"a" + layout + "balanced", "0700", dropExtentsMax + 1, http.StatusBadRequest, 0},
		{"a" + layout + "balanced", "2770", 1, http.StatusForbidden, 0},
		{"a" + layout + "wrong", "0700", 1, http.StatusBadRequest, 0},
		{"..%2Fa" + layout + "balanced", "0700", 1, http.StatusBadRequest, 0},
		{"a", "0700", 1, http.StatusBadRequest, 0},
	} {
		p, files := startWithCountingFiles(t, c.mode)
		code, text := p.request(http.MethodPost, "/drop/"+c.route, strings.Repeat("x", c.size))
		if code != c.code || files.names.Load() != c.names {
			t.Errorf("%+v: %d %s, and %d names", c, code, text, files.names.Load())
		}
	}
}

func TestBrokenDownloadFailsInClient(t *testing.T) {
	p, _ := startWithCountingFiles(t, "")
	res, err := p.client.Get(p.url + "/whole/a")
	if err == nil {
		defer res.Body.Close()
		_, err = io.ReadAll(res.Body)
	}
	if err == nil {
		t.Error("the browser got no error")
	}
}
