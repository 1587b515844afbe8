package integration

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/cluster/admin"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// restoreFixture is a folder of one test. Its saves happen on peer 2, and its restores on peer 1.
type restoreFixture struct {
	clusterFixture
	dir string
}

func (fx restoreFixture) path(name string) string { return fx.Peer(1).Path(fx.dir, name) }

// runScript runs a script in which "save NAME TEXT" replaces a file by a rename. It returns the time of its end.
func (fx restoreFixture) runScript(script string) string {
	fx.t.Helper()
	harness.Shell(fx.t, fx.Peer(2).Path(fx.dir), `save() { echo "$2" > "$1.new"; mv "$1.new" "$1"; }; `+script)
	return time.Now().Format(time.RFC3339Nano)
}

// wantOutput checks the words that a script prints on each peer.
func (fx restoreFixture) wantOutput(script, want string) {
	fx.t.Helper()
	for _, p := range fx.Peers() {
		if got := strings.Join(strings.Fields(harness.Shell(fx.t, p.Path(fx.dir), script)), " "); got != want {
			fx.t.Fatalf("%s on %s: %q, want %q", script, p.Name(), got, want)
		}
	}
}

func (fx restoreFixture) listVersions(name string) []admin.FileVersion {
	var result admin.FileVersions
	fx.Peer(1).CtlJSON(&result, "versions", fx.path(name))
	return result.Versions
}

func (fx restoreFixture) restore(code int, name string, args ...string) (result admin.VersionsRestored) {
	fx.t.Helper()
	if got := fx.Peer(1).CtlJSON(&result,
		append([]string{"restore", fx.path(name), "--yes"}, args...)...); got != code {
		fx.t.Fatalf("exit code %d, want %d: %+v", got, code, result)
	}
	return result
}

func TestRestoreUndoesSaves(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	must(t, os.Mkdir(c.Peer(2).Path("new"), 0o755))
	fx := restoreFixture{clusterFixture{c, t}, "new"}
	fx.checkOverwrites()
	fx.checkExcludedDir()
	fx.checkFullQuota()
	fx.checkMovedFolders()

	for _, tc := range []struct {
		name string
		run  func(restoreFixture)
	}{
		{"file", restoreFixture.checkSingleFile},
		{"backups", restoreFixture.checkEditorBackups},
		{"folder", restoreFixture.checkFolder},
		{"blocks", restoreFixture.checkSharedBlocks},
		{"snapshots", restoreFixture.checkSnapshots},
		{"skips", restoreFixture.checkSkippedFiles},
		{"aside", restoreFixture.checkPutAside},
		{"moved", restoreFixture.checkMovedOver},
		{"undo", restoreFixture.checkUndoLines},
		{"quota", restoreFixture.checkTightQuota},
		{"journal", restoreFixture.checkDatabaseJournal},
		{"newer", restoreFixture.checkNewerFiles},
		{"swaps", restoreFixture.checkSwappedNames},
		{"attributes", restoreFixture.checkAttributes},
		{"rights", restoreFixture.checkRights},
		{"shared", restoreFixture.checkSharedFolder},
		{"silent", restoreFixture.checkSilentPeer},
	} {
		t.Run(tc.name, func(t *testing.T) {
			must(t, os.Mkdir(c.Peer(2).Path(tc.name), 0o755))
			tc.run(restoreFixture{clusterFixture{c, t}, tc.name})
		})
	}
}

func (fx restoreFixture) checkSingleFile() {
	beforeCreation := fx.runScript("true")
	afterThirdSave := fx.runScript("save f 1; save f 2; save f 3; touch -d 2099-01-01 f")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "s")
	fx.runScript("save f 4; touch -d 2001-01-01 f; save f 5; save other 1")
	versions := fx.listVersions("f")
	if len(versions) != 4 || versions[1].Snapshot != "s" || !versions[2].Saved.Before(versions[2].Replaced) {
		fx.t.Fatalf("%+v", versions)
	}

	fx.must(syscall.Setxattr(fx.path("f"), "user.tag", []byte("red"), 0))
	fx.ctl(1, 0, "would restore", "restore", fx.path("f"), "--at", afterThirdSave, "--dry-run")
	fx.wantOutput("cat f", "5")

	result := fx.restore(0, "f", "--at", afterThirdSave)
	fx.wantOutput("cat f; ls -A", "3 f other")
	_, err := syscall.Getxattr(fx.path("f"), "user.tag", nil)
	fx.must(err)
	if versionsAfter := fx.listVersions("f"); len(versionsAfter) != 4 ||
		versionsAfter[0].Expires.Sub(versionsAfter[0].Replaced) != 7*24*time.Hour {
		fx.t.Errorf("%+v", versionsAfter)
	}

	fx.ctl(1, 0, "nothing to restore", "restore", fx.path("f"), "--at", afterThirdSave)
	fx.ctl(1, 0, "to undo", "restore", fx.path("f"), "--at", result.Began.Format(time.RFC3339Nano))
	fx.restore(0, "f", "--id", versions[3].ID, "--to", fx.path("first"))
	fx.wantOutput("cat f first", "5 1")

	fx.ctl(1, 7, "new path", "restore", fx.path("f"), "--id", versions[3].ID, "--to", fx.path("other"))
	fx.ctl(1, 3, "no version", "restore", fx.path("other"), "--id", versions[3].ID)
	fx.ctl(1, 3, "nothing is known", "restore", fx.path("f"), "--at", beforeCreation)
	fx.ctl(1, 3, "may have been moved", "restore", "--at", "2", "days", "ago", fx.path("f"))
	fx.ctl(1, 2, "is no time", "restore", fx.path("f"), "--at", "soon")
	fx.ctl(1, 2, "either", "restore", fx.path("f"))
	fx.ctl(1, 3, "neither", "versions", fx.path("typo"))
	fx.ctl(1, 0, "snapshots still have 1 earlier version", "trash", "empty", fx.path("f"), "--yes")
}

func (fx restoreFixture) checkOverwrites() {
	afterSecondSave := fx.runScript(
		"mkdir sub; echo 3 > old; touch -d 2001-01-01 old; echo 1 > f; echo 2 > f; echo 1 > secret")
	fx.runScript("cp -p old f; echo 4 > f; mv f sub/g; echo 2 > secret; chmod 600 secret; rm secret")
	versions := fx.listVersions("sub/g")
	if len(versions) != 3 {
		fx.t.Fatalf("%+v", versions)
	}
	confinedRequest := admin.VersionAsk{Path: "/new/sub/g", Within: "/new/sub", ID: versions[0].ID}
	if _, err := fx.Peer(1).Admin.ReadVersion(fx.t.Context(), confinedRequest); err == nil {
		fx.t.Error("a version from outside of the folder was read")
	}

	fx.restore(0, "sub/g", "--at", afterSecondSave)
	fx.restore(0, "secret", "--id", fx.listVersions("secret")[1].ID)
	fx.wantOutput("cat sub/g secret; stat -c %a sub/g secret", "2 1 644 600")

	start := time.Now()
	// These saves share one log entry.
	fx.runScript("mkdir fast; for i in 1 2 3 4; do echo $i > fast/f; touch -d 2001-01-01 fast/f; done")
	versions = fx.listVersions("fast/f")
	if len(versions) != 3 || versions[0].Saved.Before(start) {
		fx.t.Fatalf("%+v", versions)
	}
	fx.restore(0, "fast/f", "--id", versions[0].ID)
	fx.wantOutput("cat fast/f", "3")
}

func (fx restoreFixture) checkExcludedDir() {
	before := fx.runScript("mkdir camera; echo 1 > camera/clip; echo 1 > note")
	fx.ctl(1, 0, "", "snapshot", "exclude", fx.path("camera"))
	fx.runScript("rm camera/clip; echo 2 > note")
	fx.ctl(1, 0, "keeps no history: "+fx.path("camera"), "restore", fx.path(""), "--at", before, "--yes")
	fx.wantOutput("cat note; ls camera", "1")
	fx.ctl(1, 0, "left out", "versions", fx.path("camera/clip"))
	fx.restore(0, "camera", "--at", before)
	fx.wantOutput("ls camera", "clip")
}

// An editor removes its backup at once, or only in the next save.
func (fx restoreFixture) checkEditorBackups() {
	const editFunc = `edit() { mv a a~; echo $1 > a; rm a~; rm -f b~; mv b b~; echo $1 > b; }; `
	afterSecondSave := fx.runScript(editFunc + "echo 1 > a; echo 1 > b; edit 2")
	fx.runScript(editFunc + "edit 3; edit 4")
	fx.restore(0, "a", "--at", afterSecondSave)
	fx.restore(0, "b", "--at", afterSecondSave)
	fx.wantOutput("cat a b", "2 2")

	fx.runScript("echo secret > c; mv c c~; rm c~; echo clean > c")
	fx.ctl(1, 0, "1 earlier version", "versions", fx.path("c"))
	fx.ctl(1, 0, "deleted 1 entry", "trash", "empty", fx.path("c"), "--yes")
	fx.ctl(1, 0, "no earlier", "versions", fx.path("c"))
}

func (fx restoreFixture) checkFolder() {
	before := fx.runScript(`mkdir -p sub gone/deep; chmod 750 gone; echo kept > same; echo old > gone/deep/f
		for i in $(seq 200); do echo old $i > sub/$i; done`)
	fx.runScript("sed -i s/old/new/ sub/*; rm -r gone; save later 1; save later 2")
	fx.ctl(1, 4, "would restore 201 files", "restore", fx.path(""), "--at", before)
	fx.wantOutput("cat sub/* | grep -c new", "200")

	fx.restore(0, "", "--at", before, "--to", fx.path("../copy"))
	result := fx.restore(0, "", "--at", before)
	if result.Restored != 201 || result.Replaced != 200 || result.Unchanged != 1 || result.Newer != 1 {
		fx.t.Errorf("%+v", result)
	}
	fx.wantOutput("diff -r -x later . ../copy; cat sub/* | grep -c old; cat sub/7 later gone/deep/f", "200 old 7 2 old")
	fx.wantOutput("stat -c %a gone gone/deep/f", "750 644")

	undoRequest := admin.VersionAsk{Path: result.Path, At: result.Began, Plan: result.Plan}
	if _, err := fx.Peer(1).Admin.RestoreVersions(fx.t.Context(), undoRequest); err == nil {
		fx.t.Error("a plan that nobody has seen was carried out")
	}
	fx.restore(0, "", "--at", result.Began.Format(time.RFC3339Nano))
	fx.wantOutput("cat sub/* | grep -c new", "200")
}

func (fx restoreFixture) checkSharedBlocks() {
	data := seededBytes(1, 5*mib+77)
	p := fx.Peer(1)
	drivePath := "/" + fx.dir + "/f"
	fx.save(fx.path("f"), data)
	whereBefore, err := p.Admin.Where(fx.t.Context(), drivePath)
	fx.must(err)

	fx.runScript("save f small; mkdir single")
	id := fx.listVersions("f")[0].ID
	r, _, err := admin.OpenVersion(fx.t.Context(), p.Admin, admin.VersionAsk{Path: admin.Path(drivePath), ID: id})
	fx.must(err)
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
		fx.t.Errorf("read %d bytes: %v", len(got), err)
	}

	fx.restore(0, "f", "--id", id)
	if whereAfter, err := p.Admin.Where(fx.t.Context(), drivePath); err != nil ||
		whereAfter.Extents[0].ID != whereBefore.Extents[0].ID {
		fx.t.Errorf("it is no clone: %+v, %v", whereAfter, err)
	}
	fx.ctl(1, 0, "already", "restore", fx.path("f"), "--id", id)

	fx.ctl(1, 0, "", "layout", "set", fx.path("single"), "copies=1")
	fx.restore(0, "f", "--id", id, "--to", fx.path("single"))
	fx.ctl(1, 0, "", "trash", "empty", fx.path(""), "--yes")
	fx.wantContent(fx.Peer(2).Path(drivePath), data)
	fx.wantContent(fx.path("single/f"), data)
	fx.ctl(1, 0, "", "fsck")
}

func (fx restoreFixture) checkSnapshots() {
	fx.runScript("mkdir d; for f in log late mode d/f moved; do echo 1 > $f; done")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "early")
	restoreTime := fx.runScript("echo 2 >> late; echo 2 >> mode; mv moved elsewhere; mv d e")
	fx.runScript("echo 3 >> log; touch -d 2001-01-01 log; chmod 600 mode")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "late")
	fx.runScript("echo 4 >> late")
	fx.wantSkipped(fx.restore(6, "", "--at", restoreTime), map[string]string{"log": "other-time"})
	fx.wantOutput("cat log late mode; ls", "1 1 2 1 2 e elsewhere late log mode")
}

func (fx restoreFixture) wantSkipped(result admin.VersionsRestored, want map[string]string) {
	fx.t.Helper()
	got := map[string]string{}
	for _, skip := range result.Skips {
		got[filepath.Base(string(skip.Path))] = skip.Cause
	}
	if !maps.Equal(got, want) {
		fx.t.Errorf("skipped %v, want %v", result.Skips, want)
	}
}

func (fx restoreFixture) checkSkippedFiles() {
	const files = "open linked .git/index pg/conf travel travel-journal"
	before := fx.runScript(
		`mkdir .git pg; touch pg/PG_VERSION; printf 'SQLite format 3\0' > places; truncate -s 4096 places
		for f in log ` + files + `; do save $f 1; done`)
	fx.runScript("for f in places " + files +
		"; do save $f 2; done; ln linked ../link; echo 2 >> log; touch places-journal")

	f, err := os.OpenFile(fx.Peer(2).Path(fx.dir, "open"), os.O_WRONLY, 0)
	fx.must(err)
	defer f.Close()
	fx.wantSkipped(fx.restore(6, "", "--at", before), map[string]string{
		"open":   "open",
		"linked": "hard-links",
		".git":   "git",
		"pg":     "database",
		"places": "database",
		"log":    "no-version",
	})

	fx.ctl(1, 4, "--to", "restore", fx.path("places"), "--at", before)
	fx.restore(0, "places", "--at", before, "--to", fx.path("old"))
	fx.wantOutput("cat places "+files+"; head -c 6 old", "2 2 2 2 2 1 1 SQLite")
}

func (fx restoreFixture) checkPutAside() {
	afterFirstSave := fx.runScript("save f 1; echo mine > f.before-restore; head -c 600000 /dev/urandom > large")
	fx.runScript("save f 2; head -c 600001 /dev/urandom > new; mv new large")
	fx.ctl(1, 0, "", "trash", "keep", fx.path(""), "off")
	fx.ctl(1, 0, "f.before-restore-2", "restore", fx.path("f"), "--at", afterFirstSave)
	fx.wantOutput("cat f f.*", "1 mine 2")

	fx.ctl(1, 0, "", "quota", "set", fx.path(""), "bytes=1M")
	fx.wantSkipped(fx.restore(6, "large", "--at", afterFirstSave), map[string]string{"large": "room"})
	fx.wantOutput("stat -c %s large; ls -A | wc -l", "600001 4")
}

func (fx restoreFixture) checkNewerFiles() {
	fx.runScript("echo old > f; echo old > saved")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "s")
	afterRemoval := fx.runScript("rm f")
	fx.runScript("echo new > f; save saved new")
	fx.ctl(2, 0, "deleted 2 entries", "trash", "empty", fx.Peer(2).Path(fx.dir), "--yes")
	fx.wantSkipped(fx.restore(6, "", "--at", afterRemoval), map[string]string{"saved": "other-time"})
	fx.wantOutput("cat f saved", "new old")
}

func (fx restoreFixture) checkMovedOver() {
	before := fx.runScript("echo A > a; echo B > b")
	fx.runScript("mv a b")
	fx.wantSkipped(fx.restore(6, "", "--at", before), map[string]string{"a": "moved"})
	fx.wantOutput("cat b b.before-restore", "B A")
}

func (fx restoreFixture) checkSwappedNames() {
	fx.runScript("mkdir site site.new res; echo old | tee site/index f res/f; echo new | tee site.new/index f.new")
	beforeRenewal := fx.runScript("true")
	fx.runScript("mv res res.old; mkdir res; echo new > res/f")
	fx.restore(0, "res/f", "--at", beforeRenewal)
	fx.wantOutput("cat res/f res.old/f", "old old")

	before := fx.runScript("true")
	fx.runScript("mv site site.old; mv site.new site; mv f f.old")
	harness.Shell(fx.t, fx.path(""), "mv f.new f") // on another mount, so that it counts as no save
	after := fx.runScript("true")
	fx.runScript("touch site/later later")

	fx.ctl(1, 0, "is as it was", "restore", fx.path("site/index"), "--at", after)
	fx.ctl(1, 0, "index.before-restore", "restore", fx.path("site/index"), "--at", before)
	fx.ctl(1, 0, "f.before-restore", "restore", fx.path("f"), "--at", before)
	fx.wantOutput("cat site/index site/index.before-restore f f.before-restore", "old new old new")
}

func (fx restoreFixture) checkAttributes() {
	restoreTime := fx.runScript("mkdir d; for f in mode link xattr same; do echo $f > d/$f; done")
	fx.runScript("chmod 600 d/mode; ln d/link link")
	fx.must(syscall.Setxattr(fx.path("d/xattr"), "user.tag", []byte("red"), 0))

	fx.restore(0, "d", "--at", restoreTime, "--to", fx.path("copy"))
	fx.restore(0, "d", "--at", restoreTime)
	fx.wantOutput("diff -r d copy; stat -c %a copy/mode; stat -c %h d/link", "600 2")
}

// The quota has room for one further file.
func (fx restoreFixture) checkTightQuota() {
	before := fx.runScript("for i in $(seq 40); do seq 10000 > $i; done")
	fx.runScript("sed -i s/^1$/x/ *")
	fx.ctl(1, 0, "", "quota", "set", fx.path(""), "bytes=2000K")
	fx.restore(0, "", "--at", before)
	fx.wantOutput("cat * | grep -cx 1", "40")
}

// The quota has room for only one of the two versions.
func (fx restoreFixture) checkFullQuota() {
	before := fx.runScript("mkdir limited; head -c 600000 /dev/urandom > limited/f; cp limited/f original")
	fx.runScript("head -c 590000 /dev/urandom > limited/f")
	fx.ctl(1, 0, "", "quota", "set", fx.path("limited"), "bytes=1M")
	fx.ctl(1, 6, "outside the quota", "restore", fx.path("limited/f"), "--at", before, "--to", fx.path("limited/g"))
	fx.restore(0, "limited/f", "--at", before)
	fx.wantOutput("cmp original limited/f; ls -A limited", "f")
}

func (fx restoreFixture) checkDatabaseJournal() {
	fx.runScript("echo pages > a.db; echo first > a.db-wal")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "s")
	restoreTime := fx.runScript("true")
	fx.runScript("echo second >> a.db-wal")
	fx.ctl(1, 4, "--to", "restore", fx.path("a.db"), "--at", restoreTime)
	fx.wantSkipped(fx.restore(6, "a.db", "--at", restoreTime, "--to", fx.path("b.db")),
		map[string]string{"a.db-wal": "no-version"})

	fx.runScript("cat a.db-wal >> a.db; rm a.db-wal")
	fx.ctl(1, 6, "c.db-wal", "restore", fx.path("a.db"), "--at", restoreTime, "--to", fx.path("c.db"))
	fx.wantOutput("cat c.db c.db-wal", "pages first")
}

func (fx restoreFixture) checkRights() {
	testenv.Need(fx.t, testenv.OtherUsers)
	p := fx.Peer(1)
	program := filepath.Join(filepath.Dir(p.Mount), "dfsctl") // the user cannot reach the harness's
	harness.Shell(fx.t, p.Mount, `cp "$0" "$1"; chmod 755 ../../..`, harness.Program("dfsctl"), program)
	before := fx.runScript(
		`chmod 777 .; mkdir -m 700 shut; for f in mine roots common opened closed shut/f; do save $f 1; done
		chown 65534:65534 mine; chmod 666 common; chmod 600 opened`)
	fx.runScript(
		"sed -i s/1/2/ mine roots common opened closed shut/f; chmod 644 opened; chmod 600 closed; chmod 640 mine")

	for _, tc := range []struct {
		args string
		code int
		want string
	}{
		{"versions mine", 0, "1 earlier version"},
		{"versions opened", 0, "no earlier"},
		{"versions closed", 0, "no earlier"},
		{"versions shut/f", 4, ""},
		{"restore closed --to x --id " + fx.listVersions("closed")[0].ID, 4, ""},
		{"restore opened --to x --at " + before, 4, ""},
		{"restore mine --to ../file/x --at " + before, 4, ""},
		{"restore roots --to copy --at " + before, 0, ""},
		{"restore . --yes --at " + before, 6, "roots: its owner would change"},
	} {
		cmd := exec.Command(program, strings.Fields(tc.args)...)
		cmd.Dir = fx.path("")
		cmd.Env = []string{"HOME=/nonexistent"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != tc.code || !strings.Contains(string(out), tc.want) {
			fx.t.Errorf("%s: exit code %d:\n%s", tc.args, code, out)
		}
	}

	fx.wantOutput("cat mine common copy roots opened closed shut/f; stat -c %u:%a mine common copy",
		fmt.Sprintf("1 1 1 2 2 2 2 %d:640 0:666 %[1]d:644", nobody))
	fx.restore(0, "shut/f", "--at", before, "--to", fx.path("out"))
	fx.restore(0, "closed", "--at", before, "--to", fx.path("beside"))
	fx.restore(0, "", "--at", before)
	fx.wantOutput("cat opened closed; stat -c %a opened closed out beside shut/f", "1 1 600 600 600 600 644")
}

func (fx restoreFixture) checkSharedFolder() {
	testenv.Need(fx.t, testenv.OtherUsers)
	fx.runScript("mkdir all")
	fx.ctl(1, 0, "", "shared", "add", fx.path("all"), "--group", fmt.Sprint(nobody))
	before := fx.runScript("umask 077; save private 1; save all/f 1; chown 77 all/f")
	fx.runScript("umask 077; save private 2; save all/f 2; chown 78 all/f")
	fx.restore(0, "all", "--at", before)
	fx.wantSkipped(fx.restore(6, "private", "--at", before, "--to", fx.path("all")),
		map[string]string{"private": "readers"})
	fx.wantOutput("cat all/*; stat -c %u:%a all/f", "1 78:660")
}

func (fx restoreFixture) checkSilentPeer() {
	fx.runScript("save f 1; save locked 1")
	afterFirstSave := time.Now()
	fx.runScript("save f 2; save locked 2")
	fx.wantOutput("cat f locked", "2 2")
	locked, err := os.OpenFile(fx.Peer(2).Path(fx.dir, "locked"), os.O_WRONLY, 0)
	fx.must(err)
	defer locked.Close()
	fx.must(syscall.Flock(int(locked.Fd()), syscall.LOCK_EX))

	fx.Peer(2).Freeze()
	result, err := fx.Peer(1).Admin.RestoreVersions(fx.t.Context(),
		admin.VersionAsk{Path: admin.Path(fx.dir), At: afterFirstSave})
	fx.Peer(2).Thaw()
	fx.must(err)
	fx.wantSkipped(result, map[string]string{"locked": "maybe-open"})
	fx.wantOutput("cat f locked", "1 2")
}
