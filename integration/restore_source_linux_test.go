package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestRestoreChoosesAmongTrashVersionsAndSnapshots(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "git", "git")
	harness.NeedProgram(t, "sqlite3", "sqlite3")
	harness.NeedProgram(t, "script", "bsdutils")
	c := harness.Start(t, 2, harness.Options{})
	for _, tc := range []struct {
		name string
		run  func(restoreFixture)
	}{
		{"project", restoreFixture.checkRemovedProject},
		{"partial", restoreFixture.checkPartialTrash},
		{"room", restoreFixture.checkUnitWithoutRoom},
		{"questions", restoreFixture.checkPrompts},
		{"renamed", restoreFixture.checkRenamedFolder},
		{"desktop", restoreFixture.checkDesktopTrash},
		{"copy", restoreFixture.checkCopyOfMissing},
		{"database", restoreFixture.checkNamedDatabase},
		{"removal", restoreFixture.checkChosenRemoval},
	} {
		t.Run(tc.name, func(t *testing.T) {
			must(t, os.Mkdir(c.Peer(2).Path(tc.name), 0o755))
			tc.run(restoreFixture{clusterFixture{c, t}, tc.name})
		})
	}
}

func (fx restoreFixture) checkRemovedProject() {
	const listScript = `find p -printf '%p %y %m %n %l\n' -type f -exec cksum {} \; | sort`
	before := fx.runScript(`mkdir -p p/empty; cd p; echo 1 > f; ln f hard; ln -s f soft
		sqlite3 notes '.dbconfig no_ckpt_on_close on' 'pragma journal_mode=wal; create table t as select 42'
		test -s notes-wal; git init -q --template=; git add f; git -c user.name=a -c user.email=a@b commit -qm first
		cd ..; ` + listScript + " > list")
	wantRestored := func(wantText string, args ...string) {
		fx.t.Helper()
		fx.ctl(1, 0, wantText, append([]string{"restore", fx.path("p")}, args...)...)
		fx.wantOutput(listScript+" | diff list - || true", "")
	}

	fx.runScript("rm -rf p")
	fx.ctl(1, 0, "would restore", "restore", fx.path("p"), "--dry-run")
	wantRestored("directories")

	fx.runScript("rm -rf p")
	wantRestored("trash", "--at", before, "--yes")

	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "s")
	fx.runScript("rm -rf p")
	fx.ctl(1, 0, "", "trash", "empty", fx.path(""), "--yes")
	wantRestored("snapshot s")
	fx.wantOutput("cd p; git fsck; git log --format=%s; sqlite3 notes 'select * from t'", "first 42")
}

func (fx restoreFixture) checkNamedDatabase() {
	fx.runScript(`sqlite3 notes '.dbconfig no_ckpt_on_close on' 'pragma journal_mode=wal; create table t as select 42'`)
	fx.runScript("rm notes*")
	fx.ctl(1, 0, "notes-wal", "restore", fx.path("notes"))
	fx.wantOutput("sqlite3 notes 'select * from t'", "42")
}

func (fx restoreFixture) checkPartialTrash() {
	fx.runScript("mkdir p; echo 1 > p/a; echo 2 > p/b")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "nightly")
	fx.runScript("rm -r p")
	fx.ctl(1, 0, "", "trash", "empty", fx.path("p/b"), "--yes")
	fx.ctl(1, 6, "the snapshot nightly may have the rest", "restore", fx.path("p"))
	fx.ctl(1, 0, "from the snapshot nightly", "restore", fx.path("p/b"))
	fx.wantOutput("cat p/*", "1 2")

	fx.ctl(1, 3, "dfsctl backup", "restore", fx.path("p/c"))
	fx.ctl(1, 2, "either", "restore", fx.path("p/c"), "--at", "")
}

func (fx restoreFixture) checkCopyOfMissing() {
	fx.runScript("mkdir -m 700 home; mkdir home/d; echo 1 | tee home/f home/d/a home/d/b; ln -s f link")
	fx.runScript("rm -r home/* link")
	fx.restore(0, "home/f", "--to", fx.path("f"))
	fx.restore(0, "home/d", "--to", fx.path("d"))
	fx.restore(0, "link", "--to", fx.path("other"))
	fx.restore(0, "home/d")
	fx.wantOutput("stat -c %a f d/* home/d/*; readlink other", "600 600 600 644 644 f")
}

func (fx restoreFixture) checkUnitWithoutRoom() {
	before := fx.runScript("mkdir -p p/.git; echo 1 > p/f; echo 1 > p/.git/HEAD; head -c 2M /dev/urandom > p/.git/pack")
	fx.runScript("rm -r p")
	fx.ctl(1, 0, "", "quota", "set", fx.path(""), "bytes=1M")
	fx.wantSkipped(fx.restore(6, "p", "--at", before), map[string]string{"pack": "room", ".git": "failed"})
	fx.wantOutput("ls -A p", "f")

	fx.ctl(1, 0, "", "quota", "set", fx.path(""), "bytes=10M")
	fx.restore(0, "p", "--at", before)
	fx.wantOutput("ls -A p/.git", "HEAD pack")
}

// restoreAtTerminal types lines into a restore at a terminal, and checks its exit code and some texts on the screen.
func (fx restoreFixture) restoreAtTerminal(name, lines string, code int, texts ...string) {
	fx.t.Helper()
	screen := harness.Shell(fx.t, fx.path(""), `code=0; printf "$2" | script -qec "$0 restore $1" /dev/null || code=$?
		test $code = $3`, harness.Program("dfsctl"), name, lines, fmt.Sprint(code))
	fx.t.Log(screen)
	for _, text := range texts {
		if !strings.Contains(screen, text) {
			fx.t.Errorf("the screen lacks %q", text)
		}
	}
}

func (fx restoreFixture) checkChosenRemoval() {
	fx.runScript("mkdir d; echo 1 | tee d/gone d/taken d/letter d/log")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "s")
	fx.runScript("echo 2 >> d/log; rm d/gone d/taken")
	fx.ctl(1, 2, "dfsctl trash restore "+fx.path("d"), "restore", fx.path("d"))

	fx.runScript("save d/letter 2; echo 2 > d/taken; echo 3 >> d/log")
	fx.restoreAtTerminal("d", `2\ny\n`, 6, "Restore 1 file?", "d/taken: another file has its name")
	fx.wantOutput("cd d; cat gone taken letter log", "1 2 2 1 2 3")
}

func (fx restoreFixture) checkPrompts() {
	fx.runScript("mkdir d; echo 1 | tee f d/a d/b; save f 2; save f 3; sed -i s/1/2/ d/a; rm d/b")
	fx.ctl(1, 2, "2 earlier versions", "restore", fx.path("f"), "--yes")
	fx.ctl(1, 2, "1 replaced", "restore", fx.path("d"), "--yes")

	fx.restoreAtTerminal("f", `\n`, 4)
	fx.restoreAtTerminal("d", `2\nn\n`, 4)
	fx.wantOutput("cat f d/*", "3 2")

	fx.restoreAtTerminal("f", `y\n`, 0)
	fx.restoreAtTerminal("d", `2\ny\n`, 0, "REPLACES", "Restore 2 files, replacing 1 present file?")
	fx.wantOutput("cat f d/*", "2 1 1")
	fx.restoreAtTerminal("f", fx.listVersions("f")[1].ID+`\n`, 0)
	fx.wantOutput("cat f", "1")
}

func (fx restoreFixture) checkRenamedFolder() {
	before := fx.runScript("mkdir -p thesis/sub; echo 1 | tee thesis/log thesis/sub/f")
	takeSnapshot(fx.t, fx.Peer(1), fx.dir, "s")
	fx.runScript("mv thesis final; mv final/sub out; echo 2 >> final/log")
	fx.ctl(1, 0, "in the snapshot s", "versions", fx.path("final/log"))
	fx.ctl(1, 6, "moved to "+fx.path("final"), "restore", fx.path("thesis"))
	fx.ctl(1, 6, "moved to "+fx.path("out"), "restore", fx.path("final"), "--at", before, "--yes")
	fx.wantOutput("ls; cat final/log", "final out 1")
}

func (fx restoreFixture) checkDesktopTrash() {
	trashDir := fmt.Sprint(".Trash-", os.Getuid())
	fx.runScript(`mkdir 'my letters'; echo 1 > 'my letters/f'; cd ..; mkdir -m 700 ` + trashDir + `; cd ` + trashDir + `
		mkdir files info expunged; mv '../desktop/my letters' files/x
		printf '[Trash Info]\nPath=desktop/my%%20letters\n' > info/x.trashinfo`)
	file := fx.path("my letters/f")
	hint := "desktop's trash, as " + fx.Peer(1).Path(trashDir, "files/x/f")
	fx.ctl(1, 6, hint, "restore", file)
	fx.ctl(1, 3, hint, "versions", file)
	fx.ctl(1, 3, hint, "trash", "restore", file)

	if os.Geteuid() == 0 {
		fx.runScript("chown 77 ../" + trashDir)
		fx.ctl(1, 3, "neither", "restore", file)
	}
	fx.runScript("cd ../" + trashDir + "; mv files/x expunged/378; rm -r expunged/* info/*")
	fx.ctl(1, 3, "dfsctl trash list "+fx.Peer(1).Path(trashDir), "restore", file)
	fx.wantOutput("ls", "")
}
