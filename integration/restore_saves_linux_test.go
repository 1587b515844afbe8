package integration

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// undoing is a folder of one test. Its saves happen on peer 2, and its restores on peer 1.
type undoing struct {
	bin
	dir string
}

func (u undoing) path(name string) string { return u.Peer(1).Path(u.dir, name) }

// do runs a script in which "save NAME TEXT" replaces a file by a rename. It returns the time of its end.
func (u undoing) do(script string) string {
	u.t.Helper()
	harness.Shell(u.t, u.Peer(2).Path(u.dir), `save() { echo "$2" > "$1.new"; mv "$1.new" "$1"; }; `+script)
	return time.Now().Format(time.RFC3339Nano)
}

// shows checks the words that a script prints on each peer.
func (u undoing) shows(script, want string) {
	u.t.Helper()
	for _, p := range u.Peers() {
		if got := strings.Join(strings.Fields(harness.Shell(u.t, p.Path(u.dir), script)), " "); got != want {
			u.t.Fatalf("%s on %s: %q, want %q", script, p.Name(), got, want)
		}
	}
}

func (u undoing) versions(name string) []admin.FileVersion {
	var doc admin.FileVersions
	u.Peer(1).CtlJSON(&doc, "versions", u.path(name))
	return doc.Versions
}

func (u undoing) restore(code int, name string, args ...string) (doc admin.VersionsRestored) {
	u.t.Helper()
	if got := u.Peer(1).CtlJSON(&doc, append([]string{"restore", u.path(name), "--yes"}, args...)...); got != code {
		u.t.Fatalf("exit code %d, want %d: %+v", got, code, doc)
	}
	return doc
}

func TestRestoreUndoesSaves(t *testing.T) {
	harness.Together(t)
	c := harness.Start(t, 2, harness.Options{})
	must(t, os.Mkdir(c.Peer(2).Path("new"), 0o755))
	u := undoing{bin{c, t}, "new"}
	u.overwrites()
	u.excluded()
	u.fullQuota()
	undoSaves(t, c)
}

func TestRestoreBesideAnOlderPeer(t *testing.T) {
	harness.Together(t)
	harness.NeedFUSE(t)
	i := slices.IndexFunc(harness.Releases, func(r *harness.Release) bool { return r.Version == "0.6.0" })
	c := harness.Start(t, 2, harness.Options{From: harness.Releases[i].Programs(t)})
	c.Peer(1).Terminate()
	c.Peer(1).From = ""
	c.Peer(1).Restart()
	c.WaitHealthy()
	undoSaves(t, c)
}

func undoSaves(t *testing.T, c *harness.Cluster) {
	for _, part := range []struct {
		name string
		run  func(undoing)
	}{
		{"file", undoing.file}, {"backups", undoing.backups}, {"folder", undoing.folder}, {"blocks", undoing.blocks},
		{"snapshots", undoing.snapshots}, {"skips", undoing.skips}, {"aside", undoing.aside},
		{"moved", undoing.movedOver}, {"quota", undoing.tightQuota}, {"journal", undoing.journal},
		{"newer", undoing.bornLater}, {"swaps", undoing.swaps}, {"attributes", undoing.attributes},
		{"rights", undoing.rights}, {"shared", undoing.sharedFolder}, {"silent", undoing.silentPeer},
	} {
		t.Run(part.name, func(t *testing.T) {
			must(t, os.Mkdir(c.Peer(2).Path(part.name), 0o755))
			part.run(undoing{bin{c, t}, part.name})
		})
	}
}

func (u undoing) file() {
	unborn := u.do("true")
	third := u.do("save f 1; save f 2; save f 3; touch -d 2099-01-01 f")
	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	u.do("save f 4; touch -d 2001-01-01 f; save f 5; save other 1")
	list := u.versions("f")
	if len(list) != 4 || list[1].Snapshot != "s" || !list[2].Saved.Before(list[2].Replaced) {
		u.t.Fatalf("%+v", list)
	}

	u.must(syscall.Setxattr(u.path("f"), "user.tag", []byte("red"), 0))
	u.ctl(1, 0, "would restore", "restore", u.path("f"), "--at", third, "--dry-run")
	u.shows("cat f", "5")

	done := u.restore(0, "f", "--at", third)
	u.shows("cat f; ls -A", "3 f other")
	_, err := syscall.Getxattr(u.path("f"), "user.tag", nil)
	u.must(err)
	if after := u.versions("f"); len(after) != 4 || after[0].Expires.Sub(after[0].Replaced) != 7*24*time.Hour {
		u.t.Errorf("%+v", after)
	}

	u.ctl(1, 0, "nothing to restore", "restore", u.path("f"), "--at", third)
	u.ctl(1, 0, "to undo", "restore", u.path("f"), "--at", done.Began.Format(time.RFC3339Nano))
	u.restore(0, "f", "--id", list[3].ID, "--to", u.path("first"))
	u.shows("cat f first", "5 1")

	u.ctl(1, 7, "new path", "restore", u.path("f"), "--id", list[3].ID, "--to", u.path("other"))
	u.ctl(1, 3, "no version", "restore", u.path("other"), "--id", list[3].ID)
	u.ctl(1, 3, "nothing is known", "restore", u.path("f"), "--at", unborn)
	u.ctl(1, 3, "may have been moved", "restore", "--at", "2", "days", "ago", u.path("f"))
	u.ctl(1, 2, "is no time", "restore", u.path("f"), "--at", "soon")
	u.ctl(1, 2, "either", "restore", u.path("f"))
	u.ctl(1, 3, "neither", "versions", u.path("typo"))
	u.ctl(1, 0, "snapshots still have 1 earlier version", "trash", "empty", u.path("f"), "--yes")
}

func (u undoing) overwrites() {
	second := u.do("mkdir sub; echo 3 > old; touch -d 2001-01-01 old; echo 1 > f; echo 2 > f; echo 1 > secret")
	u.do("cp -p old f; echo 4 > f; mv f sub/g; echo 2 > secret; chmod 600 secret; rm secret")
	list := u.versions("sub/g")
	if len(list) != 3 {
		u.t.Fatalf("%+v", list)
	}
	confined := admin.VersionAsk{Path: "/new/sub/g", Within: "/new/sub", ID: list[0].ID}
	if _, err := u.Peer(1).Admin.ReadVersion(u.t.Context(), confined); err == nil {
		u.t.Error("a version from outside of the folder was read")
	}
	u.restore(0, "sub/g", "--at", second)
	u.restore(0, "secret", "--id", u.versions("secret")[1].ID)
	u.shows("cat sub/g secret; stat -c %a sub/g secret", "2 1 644 600")

	began := time.Now()
	u.do("mkdir fast; for i in 1 2 3 4; do echo $i > fast/f; touch -d 2001-01-01 fast/f; done") // in one log entry
	list = u.versions("fast/f")
	if len(list) != 3 || list[0].Saved.Before(began) {
		u.t.Fatalf("%+v", list)
	}
	u.restore(0, "fast/f", "--id", list[0].ID)
	u.shows("cat fast/f", "3")
}

func (u undoing) excluded() {
	before := u.do("mkdir camera; echo 1 > camera/clip; echo 1 > note")
	u.ctl(1, 0, "", "snapshot", "exclude", u.path("camera"))
	u.do("rm camera/clip; echo 2 > note")
	u.ctl(1, 0, "keeps no history: "+u.path("camera"), "restore", u.path(""), "--at", before, "--yes")
	u.shows("cat note; ls camera", "1")
	u.ctl(1, 0, "left out", "versions", u.path("camera/clip"))
	u.restore(0, "camera", "--at", before)
	u.shows("ls camera", "clip")
}

// An editor removes its backup at once, or only in the next save.
func (u undoing) backups() {
	const edit = `edit() { mv a a~; echo $1 > a; rm a~; rm -f b~; mv b b~; echo $1 > b; }; `
	second := u.do(edit + "echo 1 > a; echo 1 > b; edit 2")
	u.do(edit + "edit 3; edit 4")
	u.restore(0, "a", "--at", second)
	u.restore(0, "b", "--at", second)
	u.shows("cat a b", "2 2")

	u.do("echo secret > c; mv c c~; rm c~; echo clean > c")
	u.ctl(1, 0, "1 earlier version", "versions", u.path("c"))
	u.ctl(1, 0, "deleted 1 entry", "trash", "empty", u.path("c"), "--yes")
	u.ctl(1, 0, "no earlier", "versions", u.path("c"))
}

func (u undoing) folder() {
	before := u.do(`mkdir -p sub gone/deep; chmod 750 gone; echo kept > same; echo old > gone/deep/f
		for i in $(seq 200); do echo old $i > sub/$i; done`)
	u.do("sed -i s/old/new/ sub/*; rm -r gone; save later 1; save later 2")
	u.ctl(1, 4, "would restore 201 files", "restore", u.path(""), "--at", before)
	u.shows("cat sub/* | grep -c new", "200")

	u.restore(0, "", "--at", before, "--to", u.path("../copy"))
	done := u.restore(0, "", "--at", before)
	if done.Restored != 201 || done.Replaced != 200 || done.Unchanged != 1 || done.Newer != 1 {
		u.t.Errorf("%+v", done)
	}
	u.shows("diff -r -x later . ../copy; cat sub/* | grep -c old; cat sub/7 later gone/deep/f", "200 old 7 2 old")
	u.shows("stat -c %a gone gone/deep/f", "750 644")

	undo := admin.VersionAsk{Path: done.Path, At: done.Began, Plan: done.Plan}
	if _, err := u.Peer(1).Admin.RestoreVersions(u.t.Context(), undo); err == nil {
		u.t.Error("a plan that nobody has seen was carried out")
	}
	u.restore(0, "", "--at", done.Began.Format(time.RFC3339Nano))
	u.shows("cat sub/* | grep -c new", "200")
}

func (u undoing) blocks() {
	data := content(1, 5*mib+77)
	p := u.Peer(1)
	inDrive := "/" + u.dir + "/f"
	u.save(u.path("f"), data)
	was, err := p.Admin.Where(u.t.Context(), inDrive)
	u.must(err)

	u.do("save f small; mkdir single")
	id := u.versions("f")[0].ID
	r, _, err := admin.OpenVersion(u.t.Context(), p.Admin, admin.VersionAsk{Path: admin.Path(inDrive), ID: id})
	u.must(err)
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
		u.t.Errorf("read %d bytes: %v", len(got), err)
	}

	u.restore(0, "f", "--id", id)
	if now, err := p.Admin.Where(u.t.Context(), inDrive); err != nil || now.Extents[0].ID != was.Extents[0].ID {
		u.t.Errorf("it is no clone: %+v, %v", now, err)
	}
	u.ctl(1, 0, "already", "restore", u.path("f"), "--id", id)

	u.ctl(1, 0, "", "layout", "set", u.path("single"), "copies=1")
	u.restore(0, "f", "--id", id, "--to", u.path("single"))
	u.ctl(1, 0, "", "trash", "empty", u.path(""), "--yes")
	u.has(u.Peer(2).Path(inDrive), data)
	u.has(u.path("single/f"), data)
	u.ctl(1, 0, "", "fsck")
}

func (u undoing) snapshots() {
	u.do("mkdir d; for f in log late mode d/f moved; do echo 1 > $f; done")
	takeSnapshot(u.t, u.Peer(1), u.dir, "early")
	then := u.do("echo 2 >> late; echo 2 >> mode; mv moved elsewhere; mv d e")
	u.do("echo 3 >> log; touch -d 2001-01-01 log; chmod 600 mode")
	takeSnapshot(u.t, u.Peer(1), u.dir, "late")
	u.do("echo 4 >> late")
	u.skipped(u.restore(6, "", "--at", then), map[string]string{"mode": "other-time", "log": "other-time"})
	u.shows("cat log late mode; ls", "1 1 2 1 2 e elsewhere late log mode")
}

func (u undoing) skipped(doc admin.VersionsRestored, want map[string]string) {
	u.t.Helper()
	got := map[string]string{}
	for _, s := range doc.Skips {
		got[filepath.Base(string(s.Path))] = s.Cause
	}
	if !maps.Equal(got, want) {
		u.t.Errorf("skipped %v, want %v", doc.Skips, want)
	}
}

func (u undoing) skips() {
	const files = "open linked .git/index pg/conf travel travel-journal"
	before := u.do(`mkdir .git pg; touch pg/PG_VERSION; printf 'SQLite format 3\0' > places; truncate -s 4096 places
		for f in log ` + files + `; do save $f 1; done`)
	u.do("for f in places " + files + "; do save $f 2; done; ln linked ../link; echo 2 >> log; touch places-journal")
	f, err := os.OpenFile(u.Peer(2).Path(u.dir, "open"), os.O_WRONLY, 0)
	u.must(err)
	defer f.Close()
	u.skipped(u.restore(6, "", "--at", before), map[string]string{"open": "open", "linked": "hard-links",
		".git": "git", "pg": "database", "places": "database", "log": "no-version"})
	u.ctl(1, 4, "--to", "restore", u.path("places"), "--at", before)
	u.restore(0, "places", "--at", before, "--to", u.path("old"))
	u.shows("cat places "+files+"; head -c 6 old", "2 2 2 2 2 1 1 SQLite")
}

func (u undoing) aside() {
	first := u.do("save f 1; echo mine > f.before-restore; head -c 600000 /dev/urandom > large")
	u.do("save f 2; head -c 600001 /dev/urandom > new; mv new large")
	u.ctl(1, 0, "", "trash", "keep", u.path(""), "off")
	u.ctl(1, 0, "f.before-restore-2", "restore", u.path("f"), "--at", first)
	u.shows("cat f f.*", "1 mine 2")
	u.ctl(1, 0, "", "quota", "set", u.path(""), "bytes=1M")
	u.skipped(u.restore(6, "large", "--at", first), map[string]string{"large": "room"})
	u.shows("stat -c %s large; ls -A | wc -l", "600001 4")
}

func (u undoing) bornLater() {
	u.do("echo old > f; echo old > saved")
	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	gone := u.do("rm f")
	u.do("echo new > f; save saved new")
	u.ctl(2, 0, "deleted 2 entries", "trash", "empty", u.Peer(2).Path(u.dir), "--yes")
	u.skipped(u.restore(6, "", "--at", gone), map[string]string{"f": "no-version", "saved": "other-time"})
	u.shows("cat f saved", "new old")
}

func (u undoing) movedOver() {
	before := u.do("echo A > a; echo B > b")
	u.do("mv a b")
	u.restore(0, "", "--at", before)
	u.shows("cat b b.before-restore", "B A")
}

func (u undoing) swaps() {
	u.do("mkdir site site.new res; echo old | tee site/index f res/f; echo new | tee site.new/index f.new")
	unknown := u.do("true")
	u.do("mv res res.old; mkdir res; echo new > res/f")
	u.ctl(1, 3, "may have been moved", "restore", u.path("res/f"), "--at", unknown)

	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	before := u.do("true")
	u.do("mv site site.old; mv site.new site; mv f f.old")
	harness.Shell(u.t, u.path(""), "mv f.new f") // on another mount, so that it counts as no save
	after := u.do("true")
	u.do("touch site/later later")

	u.ctl(1, 0, "is as it was", "restore", u.path("site/index"), "--at", after)
	u.ctl(1, 6, "at an unknown time", "restore", u.path("site/index"), "--at", before)
	u.ctl(1, 6, "f.before-restore", "restore", u.path("f"), "--at", before)
	u.shows("cat site/index site/index.before-restore f f.before-restore", "old new old new")
}

func (u undoing) attributes() {
	then := u.do("mkdir d; for f in mode link xattr same; do echo $f > d/$f; done")
	u.do("chmod 600 d/mode; ln d/link link")
	u.must(syscall.Setxattr(u.path("d/xattr"), "user.tag", []byte("red"), 0))

	changed := map[string]string{"mode": "other-time", "link": "other-time", "xattr": "other-time"}
	u.skipped(u.restore(6, "d", "--at", then, "--to", u.path("copy")), changed)
	u.skipped(u.restore(6, "d", "--at", then), changed)
	u.shows("diff -r d copy; stat -c %a copy/mode; stat -c %h d/link", "600 2")
}

// The quota has room for one further file.
func (u undoing) tightQuota() {
	before := u.do("for i in $(seq 40); do seq 10000 > $i; done")
	u.do("sed -i s/^1$/x/ *")
	u.ctl(1, 0, "", "quota", "set", u.path(""), "bytes=2000K")
	u.restore(0, "", "--at", before)
	u.shows("cat * | grep -cx 1", "40")
}

// The quota has room for only one of the two versions.
func (u undoing) fullQuota() {
	before := u.do("mkdir limited; head -c 600000 /dev/urandom > limited/f; cp limited/f original")
	u.do("head -c 590000 /dev/urandom > limited/f")
	u.ctl(1, 0, "", "quota", "set", u.path("limited"), "bytes=1M")
	u.ctl(1, 6, "outside the quota", "restore", u.path("limited/f"), "--at", before, "--to", u.path("limited/g"))
	u.restore(0, "limited/f", "--at", before)
	u.shows("cmp original limited/f; ls -A limited", "f")
}

func (u undoing) journal() {
	u.do("echo pages > a.db; echo first > a.db-wal")
	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	then := u.do("true")
	u.do("echo second >> a.db-wal")
	u.ctl(1, 4, "--to", "restore", u.path("a.db"), "--at", then)
	u.skipped(u.restore(6, "a.db", "--at", then, "--to", u.path("b.db")), map[string]string{"a.db-wal": "no-version"})
	u.do("cat a.db-wal >> a.db; rm a.db-wal")
	u.ctl(1, 6, "c.db-wal", "restore", u.path("a.db"), "--at", then, "--to", u.path("c.db"))
	u.shows("cat c.db c.db-wal", "pages first")
}

func (u undoing) rights() {
	testenv.Need(u.t, testenv.OtherUsers)
	p := u.Peer(1)
	program := filepath.Join(filepath.Dir(p.Mount), "dfsctl") // the user cannot reach the harness's
	harness.Shell(u.t, p.Mount, `cp "$0" "$1"; chmod 755 ../../..`, harness.Program("dfsctl"), program)
	before := u.do(`chmod 777 .; mkdir -m 700 shut; for f in mine roots common opened closed shut/f; do save $f 1; done
		chown 65534:65534 mine; chmod 666 common; chmod 600 opened`)
	u.do("sed -i s/1/2/ mine roots common opened closed shut/f; chmod 644 opened; chmod 600 closed; chmod 640 mine")

	for _, try := range []struct {
		args string
		code int
		want string
	}{
		{"versions mine", 0, "1 earlier version"},
		{"versions opened", 0, "no earlier"},
		{"versions closed", 0, "no earlier"},
		{"versions shut/f", 4, ""},
		{"restore closed --to x --id " + u.versions("closed")[0].ID, 4, ""},
		{"restore opened --to x --at " + before, 4, ""},
		{"restore mine --to ../file/x --at " + before, 4, ""},
		{"restore roots --to copy --at " + before, 0, ""},
		{"restore . --yes --at " + before, 6, "roots: its owner would change"},
	} {
		cmd := exec.Command(program, strings.Fields(try.args)...)
		cmd.Dir = u.path("")
		cmd.Env = []string{"HOME=/nonexistent"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != try.code || !strings.Contains(string(out), try.want) {
			u.t.Errorf("%s: exit code %d:\n%s", try.args, code, out)
		}
	}

	u.shows("cat mine common copy roots opened closed shut/f; stat -c %u:%a mine common copy",
		fmt.Sprintf("1 1 1 2 2 2 2 %d:640 0:666 %[1]d:644", nobody))
	u.restore(0, "shut/f", "--at", before, "--to", u.path("out"))
	u.restore(0, "closed", "--at", before, "--to", u.path("beside"))
	u.restore(0, "", "--at", before)
	u.shows("cat opened closed; stat -c %a opened closed out beside shut/f", "1 1 600 600 600 600 644")
}

func (u undoing) sharedFolder() {
	testenv.Need(u.t, testenv.OtherUsers)
	u.do("mkdir all")
	u.ctl(1, 0, "", "shared", "add", u.path("all"), "--group", fmt.Sprint(nobody))
	before := u.do("umask 077; save private 1; save all/f 1; chown 77 all/f")
	u.do("umask 077; save private 2; save all/f 2; chown 78 all/f")
	u.restore(0, "all", "--at", before)
	u.skipped(u.restore(6, "private", "--at", before, "--to", u.path("all")), map[string]string{"private": "readers"})
	u.shows("cat all/*; stat -c %u:%a all/f", "1 78:660")
}

func (u undoing) silentPeer() {
	u.do("save f 1; save locked 1")
	first := time.Now()
	u.do("save f 2; save locked 2")
	u.shows("cat f locked", "2 2")
	locked, err := os.OpenFile(u.Peer(2).Path(u.dir, "locked"), os.O_WRONLY, 0)
	u.must(err)
	defer locked.Close()
	u.must(syscall.Flock(int(locked.Fd()), syscall.LOCK_EX))

	u.Peer(2).Freeze()
	doc, err := u.Peer(1).Admin.RestoreVersions(u.t.Context(), admin.VersionAsk{Path: admin.Path(u.dir), At: first})
	u.Peer(2).Thaw()
	u.must(err)
	u.skipped(doc, map[string]string{"locked": "maybe-open"})
	u.shows("cat f locked", "1 2")
}
