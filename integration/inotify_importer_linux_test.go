package integration

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"dfs/integration/harness"
)

// importer waits on one peer for CLOSE_WRITE of the files that another peer writes.
type importer struct {
	t               *testing.T
	watcher, writer *harness.Peer
	watch           *harness.TreeWatch
	markerCount     int
}

func newImporter(t *testing.T, watcher, writer *harness.Peer) *importer {
	return &importer{t: t, watcher: watcher, writer: writer, watch: harness.WatchTree(t, watcher.Mount)}
}

// startWriter starts a program that has written "half" to the file f. Its function add commits further bytes.
func (imp *importer) startWriter(name string) *harness.Python {
	py := startPython(imp.t, imp.writer.Mount)
	py.Must(imp.t, `add = lambda data: (os.write(f, data), os.close(os.dup(f)))`)
	py.Must(imp.t, fmt.Sprintf(`f = rw(%q, os.O_TRUNC); os.fchmod(f, 0o644); add(b"half"); os.fsync(f)`, name))
	imp.wantNoCloseWrite(name)
	return py
}

// catchUp returns the events up to the CLOSE_WRITE of a new file.
func (imp *importer) catchUp() []string {
	imp.t.Helper()
	imp.markerCount++
	name := fmt.Sprint("mark", imp.markerCount)
	eventually(imp.t, "a file is written", func() error { return writeFile(imp.writer.Path(name), []byte("x")) })
	return awaitEvents(imp.t, imp.watch, "CLOSE_WRITE "+name)
}

// wantNoCloseWrite checks that files have got no CLOSE_WRITE, although the watching peer has dealt with their latest
// changes.
func (imp *importer) wantNoCloseWrite(names ...string) {
	imp.t.Helper()
	events := imp.catchUp()
	for _, name := range names {
		must(imp.t, os.Chmod(imp.writer.Path(name), 0o640))
		events = slices.Concat(events, awaitEvents(imp.t, imp.watch, "ATTRIB "+name), imp.catchUp())
		if slices.Contains(events, "CLOSE_WRITE "+name) {
			imp.t.Errorf("the importer has got half of %s: %q", name, events)
		}
	}
}

// finishAndImport lets a program finish its file, which must then be imported.
func (imp *importer) finishAndImport(py *harness.Python, name string) {
	imp.t.Helper()
	py.Must(imp.t, `os.write(f, b" and half"); os.close(f)`)
	awaitEvents(imp.t, imp.watch, "CLOSE_WRITE "+name)
	mustRead(imp.t, imp.watcher.Path(name), []byte("half and half"))
}

// The test checks rule 6 of fs/mount/echo.
func TestCloseWriteIsNotSentForUnfinishedFile(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 1, withInotify(harness.Options{Net: true, Args: longCutOffArgs}))
	watcher := c.Peer(1)
	writer := c.AddWithFlags("--no-store")
	imp := newImporter(t, watcher, writer)
	imp.finishAndImport(imp.startWriter("slow"), "slow")

	rewriter := imp.startWriter("slow")
	c.Cut(1, 2)
	waitUntil(t, "the writer is cut off", func() bool { return !writer.Status().Self.Ready })
	c.Heal()
	imp.wantNoCloseWrite("slow")
	writer.Crash()
	imp.wantNoCloseWrite("slow")
	imp.finishAndImport(rewriter, "slow")

	killedWriter := imp.startWriter("killed")
	// The journal gets a file in a new directory, and the next daemon commits it.
	killedWriter.Must(t, `os.mkdir("new"); f = rw("new/journaled"); os.fchmod(f, 0o644); add(b"half")`)
	writer.Kill()
	writer.Restart()
	imp.wantNoCloseWrite("killed", "new/journaled")
}
