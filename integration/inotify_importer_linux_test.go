package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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

// catchUp returns the events up to a new file's event of this kind.
func (imp *importer) catchUp(kind string) []string {
	imp.t.Helper()
	imp.markerCount++
	name := fmt.Sprint("mark", imp.markerCount)
	eventually(imp.t, "a file is written", func() error { return writeFile(imp.writer.Path(name), []byte("x")) })
	return awaitEvents(imp.t, imp.watch, kind+" "+name)
}

// wantNoCloseWrite checks that files have got no CLOSE_WRITE, although the watching peer has dealt with their latest
// changes.
func (imp *importer) wantNoCloseWrite(names ...string) {
	imp.t.Helper()
	events := imp.catchUp("CLOSE_WRITE")
	for _, name := range names {
		must(imp.t, os.Chmod(imp.writer.Path(name), 0o640))
		events = slices.Concat(events, awaitEvents(imp.t, imp.watch, "ATTRIB "+name), imp.catchUp("CLOSE_WRITE"))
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

// The writer runs 0.5.0, which commits the ends of files before they are synced.
func TestCloseWriteIsNotSentForFileCutByPowerLoss(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	loopDisk := harness.NewLoopDisk(t, "ext4", 4<<30)
	dataDirs := []string{filepath.Join(loopDisk.Dir, "data"), filepath.Join(t.TempDir(), "data")}
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.5.0" })
	c := harness.Start(t, 1, withInotify(harness.Options{
		Args:        longCutOffArgs,
		ProgramsDir: harness.Releases[i].Programs(t),
		DataOf:      func(n int) string { return dataDirs[n-1] },
	}))

	writer := c.Peer(1)
	watcher := c.AddWithFlags("--no-store")
	watcher.Kill()
	watcher.ProgramsDir = ""

	watcher.Restart()
	imp := newImporter(t, watcher, writer)

	fileSize := func() int64 {
		st, err := os.Stat(imp.watcher.Path("f"))
		must(t, err)
		return st.Size()
	}

	for range 5 { // by chance the peer may have synced just before a cut
		must(t, writeSynced(writer.Path("f"), seededBytes(1, 64<<10)))
		awaitEvents(t, imp.watch, "CLOSE_WRITE f")
		startPython(t, writer.Mount).Must(t,
			`f = rw("f", os.O_APPEND); os.write(f, os.urandom(9999)); os.close(os.dup(f))`)

		before := fileSize()
		loopDisk.CutPower(t)
		writer.Kill()
		loopDisk.Replug(t)
		writer.Restart()
		imp.wantNoCloseWrite("f")
		if fileSize() < before {
			return
		}
	}
	t.Fatal("no power cut has taken the end")
}

// echoPID returns the process id of a peer's dfs-echo.
func echoPID(t *testing.T, p *harness.Peer) (pid int) {
	t.Helper()
	stats, _ := filepath.Glob("/proc/[0-9]*/stat")
	format := fmt.Sprintf("%%d (dfs-echo) %%c %d %%d", p.Daemon())
	for _, file := range stats {
		stat, _ := os.ReadFile(file) // the process may have ended
		if _, err := fmt.Sscanf(string(stat), format, &pid, new(rune), new(int)); err == nil {
			return pid
		}
	}
	t.Fatal("there is no dfs-echo")
	return 0
}

// The test checks rule 1 of fs/mount/echo: 0.4.0 would treat echoed calls as real ones.
func TestOlderDaemonNeverInheritsEchoedCalls(t *testing.T) {
	harness.Parallel(t)
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.4.0" })
	older := harness.Releases[i].Programs(t)
	newer := harness.Program("")
	programs := installInTempDir(t, newer)
	c := harness.Start(t, 1, harness.Options{ProgramsDir: older, Args: longCutOffArgs})
	p := c.AddFrom(c.Peer(1).Token(), programs)
	imp := newImporter(t, p, c.Peer(1))
	py := startPython(t, p.Mount)
	py.Must(t, `f = rw("f")`)

	writeConfig := func(text string) { must(t, os.WriteFile(filepath.Join(p.Data, "dfsd.toml"), []byte(text), 0o600)) }
	downgradeWhileEchoing := func() {
		installPrograms(t, newer, programs)
		writeConfig(`inotify = "watched"`)
		p.Reload()
		imp.catchUp("CREATE") // this level has no CLOSE_WRITE
		writeConfig("")       // or 0.4.0 would refuse the setting
		installPrograms(t, older, programs)
	}

	downgradeWhileEchoing()
	must(t, syscall.Kill(echoPID(t, p), syscall.SIGKILL))
	imp.catchUp("CREATE")

	wantReloadRefused(t, p, 4, "cannot take over")
	installPrograms(t, newer, programs)
	p.Reload()
	installPrograms(t, older, programs)
	p.Reload()
	py.Must(t, `os.write(f, b"x"); os.fsync(f)`)

	downgradeWhileEchoing()
	orphanPID := echoPID(t, p)
	p.Crash()
	p.WaitReady()
	py.Want(t, `os.write(f, b"y")`, "ENOTCONN")
	mustRead(t, p.Path("f"), []byte("x"))
	waitUntil(t, "dfs-echo has ended with its daemon", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", orphanPID))
		return err != nil || strings.Contains(string(stat), ") Z ")
	})
}
