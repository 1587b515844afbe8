package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// writeMapped makes a file through a memory map, whose pages even a full drive accepts. It returns the error of msync.
func writeMapped(t *testing.T, path string, data []byte) error {
	f, err := os.Create(path)
	must(t, err)
	defer f.Close()
	must(t, f.Truncate(int64(len(data))))
	pages, err := unix.Mmap(int(f.Fd()), 0, len(data), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(pages)
	copy(pages, data)
	return unix.Msync(pages, unix.MS_SYNC)
}

// A snapshot keeps the drive full. Shells ignore the result of close, so their writes must fail.
func TestFullDriveLosesNoAcceptedBytes(t *testing.T) {
	harness.Parallel(t)
	alertsFile := filepath.Join(t.TempDir(), "alerts")
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "40M",
		"--on-event", `echo "$DFS_EVENT_SEVERITY: $DFS_EVENT_TEXT" >> ` + alertsFile}}), t}
	p, q := fx.Peer(1), fx.Peer(2)

	runScript := func(script string) error {
		out, err := exec.Command("env", "LC_ALL=C", "bash", "-c", `cd "$0" && `+script, p.Mount).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	}
	wantRefused := func(script string) {
		t.Helper()
		if err := runScript(script); err == nil || !strings.Contains(err.Error(), "No space left on device") {
			t.Fatalf("%s on a full drive: %v", script, err)
		}
	}

	notes, pages := seededBytes(1, 5000), seededBytes(2, mib)
	fx.save(p.Path("notes"), notes)
	fillDrive(t, p)
	fx.ctl(1, 0, "", "snapshot", "create", p.Mount, "films")

	wantRefused("echo x >> notes")
	wantRefused("cat < notes | cat > copy")
	wantRefused("rm film1M && echo x >> notes") // the trash seems to have room now
	fx.must(runScript("echo tiny > tiny"))
	fx.wantContent(p.Path("notes"), notes)

	writeStuckFile := func(peer *harness.Peer, name string) {
		t.Helper()
		if err := writeMapped(t, peer.Path(name), pages); err != unix.ENOSPC {
			t.Fatalf("msync of %s: %v", name, err)
		}
	}
	for _, name := range []string{"kept", "removed", "emptied"} {
		writeStuckFile(p, name)
	}

	fx.ctl(1, 6, p.Path("kept")+"\n  "+p.Path("removed")+"\n  "+p.Path("emptied"), "status")
	for _, route := range []string{"/", "/health"} { // every account can read these
		page, err := admin.Fetch(t.Context(), "http://"+p.Status().Self.HTTP+route)
		if text := string(page); !strings.Contains(text, "writes to 3 files") || strings.Contains(text, "/kept") {
			t.Errorf("%s: %s (%v)", route, page, err)
		}
	}

	fx.ctl(1, 5, `"/kept"`, "wait", "durable", "--timeout", "3s", p.Mount)
	fx.ctl(1, 5, "but keep these files", "wait", "durable", "--timeout", "2s", p.Path("kept"))
	fx.ctl(1, 0, "", "wait", "durable", p.Path("notes"))
	if out, code := p.Dfsd("reload"); code == 0 || !strings.Contains(out, `"/kept"`) {
		t.Fatalf("a reload: exit code %d: %s", code, out)
	}

	statusSays := func(peer *harness.Peer, part string) bool {
		return strings.Contains(peer.Status().Cluster.Reason, part)
	}
	waitUntil(t, "the other peer knows", func() bool { return statusSays(q, p.Name()+" has writes") })
	fx.ctl(2, 5, p.Name()+" has writes", "wait", "durable", "--timeout", "2s", q.Path("kept"))
	fx.ctl(2, 0, "", "snapshot", "create", q.Mount, "meanwhile")
	_, err := os.Stat(q.Path("kept"))
	fx.must(err, runScript("rm removed && : > emptied"))
	waitUntil(t, "one file is left", func() bool { return slices.Equal(p.Status().StuckFiles, []admin.Path{"/kept"}) })

	writeStuckFile(q, "borrowed")
	if code, _ := q.Terminate(); code != 0 {
		t.Errorf("a stop whose bytes fit into the allowance has the exit code %d", code)
	}
	q.Restart()
	fx.wantContent(q.Path("borrowed"), pages)

	if err := writeMapped(t, q.Path("stopped"), seededBytes(3, 4*mib)); err != unix.ENOSPC { // more than the allowance
		t.Fatalf("msync of stopped: %v", err)
	}
	if code, _ := q.Terminate(); code == 0 {
		t.Error("a stop that loses bytes has the exit code 0")
	}
	q.Restart()

	waitUntil(t, "an alert names the file", func() bool {
		text, _ := os.ReadFile(alertsFile)
		return strings.Contains(string(text), `"/stopped"`)
	})
	fx.ctl(2, 0, "file=/stopped", "events")

	q.Terminate()
	q.Restart()
	waitUntil(t, "the event names the file after another start", func() bool {
		events, _ := admin.NewClient(q.Data).Events(t.Context(), 0)
		return slices.ContainsFunc(events.Events, func(e admin.Event) bool { return e.With["file"] == "/stopped" })
	})

	fx.must(runScript("rm film*"))
	for _, name := range []string{"films", "meanwhile"} {
		fx.ctl(1, 0, "", "snapshot", "remove", p.Mount, name)
	}
	eventually(t, "the trash gives way", func() error { return runScript("echo x >> notes") })
	fx.ctl(1, 0, "", "wait", "durable", p.Mount)
	fx.wantContent(q.Path("kept"), pages)
	fx.wantContent(q.Path("notes"), append(notes, "x\n"...))
}

// fillDrive leaves no room on the drive.
func fillDrive(t *testing.T, p *harness.Peer) {
	t.Helper()
	for _, size := range []string{"1M", "32K", "1K"} {
		dd := exec.Command("env", "LC_ALL=C", "dd", "if=/dev/urandom", "of="+p.Path("film"+size), "bs="+size)
		if out, _ := dd.CombinedOutput(); !strings.Contains(string(out), "No space left on device") {
			t.Fatalf("dd: %s", out)
		}
	}
}

func TestRaisingTheCapacityStoresStuckBytes(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "40M"}}), t}
	p, q := fx.Peer(1), fx.Peer(2)
	p.Terminate()
	p.Restart() // without the flag, which overrides the setting
	fx.ctl(1, 0, "", "wait", "healthy")
	fillDrive(t, p)
	pages := seededBytes(1, mib)

	for name, peer := range map[string]*harness.Peer{"p": p, "q": q, "both": p} {
		if err := writeMapped(t, peer.Path(name), pages); err != unix.ENOSPC {
			t.Fatalf("msync of %s: %v", name, err)
		}
	}
	fx.save(q.Path("both"), []byte("newer"))

	if out, code := p.Dfsd("config", "set", "capacity", "30M"); code == 0 {
		t.Fatalf("a lower capacity: %s", out)
	}
	if out, code := q.Dfsd("config", "set", "capacity", "100M"); code == 0 || !strings.Contains(out, "disk add") {
		t.Fatalf("against a flag: exit code %d: %s", code, out)
	}
	if out, code := p.Dfsd("config", "set", "capacity", "100M"); code != 0 {
		t.Fatalf("a higher capacity: exit code %d: %s", code, out)
	}

	fx.ctl(2, 0, "", "disk", "add", t.TempDir()+":60M")
	fx.ctl(1, 0, "", "wait", "durable", p.Mount)
	fx.wantContent(q.Path("p"), pages)
	fx.wantContent(p.Path("q"), pages)
	fx.wantContent(p.Path("both"), []byte("newer"))
	if out, _ := p.Dfsd("config", "--json"); strings.Contains(out, `"pending"`) {
		t.Errorf("the setting is not in effect: %s", out)
	}
}

func TestOpenDatabaseStaysReadableOnFullDrive(t *testing.T) {
	harness.Parallel(t)
	fx := clusterFixture{harness.Start(t, 2, harness.Options{Args: []string{"--capacity", "40M"}, NoTrash: true}), t}
	p := fx.Peer(1)
	sqlite := mappedDatabases[0].program
	py := startSystemPython(t, p.Mount, sqlite)
	py.Must(t, "db = connect(); add(1)")
	fillDrive(t, p)

	// The kernel would write the pages of the map back by itself, but only after half a minute.
	py.Must(t, `import mmap; f = open("db-shm", "r+b"); m = mmap.mmap(f.fileno(), 0)`)
	waitUntil(t, "the map waits for room", func() bool {
		_, _ = py.Run("m[:] = m[:]; m.flush()")
		return slices.Contains(p.Status().StuckFiles, "/db-shm")
	})

	py.Want(t, "rows()", "[1]")
	py.Want(t, "rows()", "[1]")
	startSystemPython(t, p.Mount, sqlite).Want(t, "db = connect(); got = rows(); db.close(); got", "[1]")

	fx.must(os.Remove(p.Path("film1M")))
	eventually(t, "there is room", func() error {
		_, err := py.Run("m.flush(); add(2)")
		return err
	})
	py.Must(t, "db.close()")
	startSystemPython(t, fx.Peer(2).Mount, sqlite).Want(t, "db = connect(); rows()", "[1, 2]")
}
