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
	t           *testing.T
	here, there *harness.Peer
	watch       *harness.TreeWatch
	marks       int
}

func newImporter(t *testing.T, here, there *harness.Peer) *importer {
	return &importer{t: t, here: here, there: there, watch: harness.WatchTree(t, here.Mount)}
}

// begin starts a program that has written "half" to the file f. Its function add commits further bytes.
func (im *importer) begin(name string) *harness.Python {
	y := pythonIn(im.t, im.there.Mount)
	y.Must(im.t, `add = lambda data: (os.write(f, data), os.close(os.dup(f)))`)
	y.Must(im.t, fmt.Sprintf(`f = rw(%q, os.O_TRUNC); os.fchmod(f, 0o644); add(b"half"); os.fsync(f)`, name))
	im.waits(name)
	return y
}

// catchUp returns the events up to a new file's event of this kind.
func (im *importer) catchUp(kind string) []string {
	im.t.Helper()
	im.marks++
	name := fmt.Sprint("mark", im.marks)
	eventually(im.t, "a file is written", func() error { return put(im.there.Path(name), []byte("x")) })
	return hears(im.t, im.watch, kind+" "+name)
}

// waits checks that files have got no CLOSE_WRITE, although the watching peer has dealt with their latest changes.
func (im *importer) waits(names ...string) {
	im.t.Helper()
	events := im.catchUp("CLOSE_WRITE")
	for _, name := range names {
		must(im.t, os.Chmod(im.there.Path(name), 0o640))
		events = slices.Concat(events, hears(im.t, im.watch, "ATTRIB "+name), im.catchUp("CLOSE_WRITE"))
		if slices.Contains(events, "CLOSE_WRITE "+name) {
			im.t.Errorf("the importer has got half of %s: %q", name, events)
		}
	}
}

// gets lets a program finish its file, which must then be imported.
func (im *importer) gets(y *harness.Python, name string) {
	im.t.Helper()
	y.Must(im.t, `os.write(f, b" and half"); os.close(f)`)
	hears(im.t, im.watch, "CLOSE_WRITE "+name)
	mustRead(im.t, im.here.Path(name), []byte("half and half"))
}

// Rule 6 of fs/mount/echo.
func TestAnImporterNeverGetsHalfAFile(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 1, withInotify(harness.Options{Net: true, Args: patientCalls}))
	here := c.Peer(1)
	there := c.AddWithFlags("--no-store")
	im := newImporter(t, here, there)
	im.gets(im.begin("slow"), "slow")

	rewriter := im.begin("slow")
	c.Cut(1, 2)
	until(t, "the writer is cut off", func() bool { return !there.Status().Self.Ready })
	c.Heal()
	im.waits("slow")
	there.Crash()
	im.waits("slow")
	im.gets(rewriter, "slow")

	y := im.begin("killed")
	// The journal gets a file in a new directory, and the next daemon commits it.
	y.Must(t, `os.mkdir("new"); f = rw("new/journaled"); os.fchmod(f, 0o644); add(b"half")`)
	there.Kill()
	there.Restart()
	im.waits("killed", "new/journaled")
}

// The writer runs 0.5.0, which commits the ends of files before they are synced.
func TestAnImporterGetsNoFileThatHasLostItsEnd(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	d := harness.NewLoopDisk(t, "ext4", 4<<30)
	data := []string{filepath.Join(d.Dir, "data"), filepath.Join(t.TempDir(), "data")}
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.5.0" })
	c := harness.Start(t, 1, withInotify(harness.Options{Args: patientCalls, From: harness.Releases[i].Programs(t),
		DataOf: func(n int) string { return data[n-1] }}))

	there := c.Peer(1)
	here := c.AddWithFlags("--no-store")
	here.Kill()
	here.From = ""
	here.Restart()
	im := newImporter(t, here, there)

	size := func() int64 {
		st, err := os.Stat(im.here.Path("f"))
		must(t, err)
		return st.Size()
	}

	for range 5 { // by chance the peer may have synced just before a cut
		must(t, writeSynced(there.Path("f"), content(1, 64<<10)))
		hears(t, im.watch, "CLOSE_WRITE f")
		pythonIn(t, there.Mount).Must(t, `f = rw("f", os.O_APPEND); os.write(f, os.urandom(9999)); os.close(os.dup(f))`)
		before := size()
		d.Cut(t)
		there.Kill()
		d.Replug(t)
		there.Restart()
		im.waits("f")
		if size() < before {
			return
		}
	}
	t.Fatal("no power cut has taken the end")
}

// echoOf returns the process id of a peer's dfs-echo.
func echoOf(t *testing.T, p *harness.Peer) (pid int) {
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

// Rule 1 of fs/mount/echo: 0.4.0 would take repeated calls for real.
func TestAnOlderDaemonNeverInheritsRepeatedCalls(t *testing.T) {
	harness.Together(t)
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.4.0" })
	older := harness.Releases[i].Programs(t)
	newer := harness.Program("")
	programs := installedCopy(t, newer)
	c := harness.Start(t, 1, harness.Options{From: older, Args: patientCalls})
	p := c.AddFrom(c.Peer(1).Token(), programs)
	im := newImporter(t, p, c.Peer(1))
	y := pythonIn(t, p.Mount)
	y.Must(t, `f = rw("f")`)

	set := func(text string) { must(t, os.WriteFile(filepath.Join(p.Data, "dfsd.toml"), []byte(text), 0o600)) }
	downgradeWhileEchoing := func() {
		installPrograms(t, newer, programs)
		set(`inotify = "watched"`)
		p.Reload()
		im.catchUp("CREATE") // this level has no CLOSE_WRITE
		set("")              // or 0.4.0 would refuse the setting
		installPrograms(t, older, programs)
	}

	downgradeWhileEchoing()
	must(t, syscall.Kill(echoOf(t, p), syscall.SIGKILL))
	im.catchUp("CREATE")
	refusedReload(t, p, 4, "cannot take over")
	installPrograms(t, newer, programs)
	p.Reload()
	installPrograms(t, older, programs)
	p.Reload()
	y.Must(t, `os.write(f, b"x"); os.fsync(f)`)

	downgradeWhileEchoing()
	orphan := echoOf(t, p)
	p.Crash()
	p.WaitReady()
	y.Want(t, `os.write(f, b"y")`, "ENOTCONN")
	mustRead(t, p.Path("f"), []byte("x"))
	until(t, "dfs-echo has ended with its daemon", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", orphan))
		return err != nil || strings.Contains(string(stat), ") Z ")
	})
}
