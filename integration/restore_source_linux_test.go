package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestRestoreFindsItsSource(t *testing.T) {
	harness.Together(t)
	harness.NeedProgram(t, "git", "git")
	harness.NeedProgram(t, "sqlite3", "sqlite3")
	harness.NeedProgram(t, "script", "bsdutils")
	c := harness.Start(t, 2, harness.Options{})
	for _, part := range []struct {
		name string
		run  func(undoing)
	}{
		{"project", undoing.project}, {"partial", undoing.partial}, {"room", undoing.unitWithoutRoom},
		{"questions", undoing.questions}, {"renamed", undoing.renamed}, {"desktop", undoing.desktop},
		{"copy", undoing.copyOfMissing}, {"database", undoing.namedDatabase}, {"removal", undoing.chosenRemoval},
	} {
		t.Run(part.name, func(t *testing.T) {
			must(t, os.Mkdir(c.Peer(2).Path(part.name), 0o755))
			part.run(undoing{bin{c, t}, part.name})
		})
	}
}

func (u undoing) project() {
	const list = `find p -printf '%p %y %m %n %l\n' -type f -exec cksum {} \; | sort`
	before := u.do(`mkdir -p p/empty; cd p; echo 1 > f; ln f hard; ln -s f soft
		sqlite3 notes '.dbconfig no_ckpt_on_close on' 'pragma journal_mode=wal; create table t as select 42'
		test -s notes-wal; git init -q --template=; git add f; git -c user.name=a -c user.email=a@b commit -qm first
		cd ..; ` + list + " > list")
	comesBack := func(says string, args ...string) {
		u.t.Helper()
		u.ctl(1, 0, says, append([]string{"restore", u.path("p")}, args...)...)
		u.shows(list+" | diff list - || true", "")
	}

	u.do("rm -rf p")
	u.ctl(1, 0, "would restore", "restore", u.path("p"), "--dry-run")
	comesBack("directories")

	u.do("rm -rf p")
	comesBack("trash", "--at", before, "--yes")

	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	u.do("rm -rf p")
	u.ctl(1, 0, "", "trash", "empty", u.path(""), "--yes")
	comesBack("snapshot s")
	u.shows("cd p; git fsck; git log --format=%s; sqlite3 notes 'select * from t'", "first 42")
}

func (u undoing) namedDatabase() {
	u.do(`sqlite3 notes '.dbconfig no_ckpt_on_close on' 'pragma journal_mode=wal; create table t as select 42'`)
	u.do("rm notes*")
	u.ctl(1, 0, "notes-wal", "restore", u.path("notes"))
	u.shows("sqlite3 notes 'select * from t'", "42")
}

func (u undoing) partial() {
	u.do("mkdir p; echo 1 > p/a; echo 2 > p/b")
	takeSnapshot(u.t, u.Peer(1), u.dir, "nightly")
	u.do("rm -r p")
	u.ctl(1, 0, "", "trash", "empty", u.path("p/b"), "--yes")
	u.ctl(1, 6, "the snapshot nightly may have the rest", "restore", u.path("p"))
	u.ctl(1, 0, "from the snapshot nightly", "restore", u.path("p/b"))
	u.shows("cat p/*", "1 2")
	u.ctl(1, 3, "dfsctl backup", "restore", u.path("p/c"))
	u.ctl(1, 2, "either", "restore", u.path("p/c"), "--at", "")
}

func (u undoing) copyOfMissing() {
	u.do("mkdir -m 700 home; mkdir home/d; echo 1 | tee home/f home/d/a home/d/b; ln -s f link")
	u.do("rm -r home/* link")
	u.restore(0, "home/f", "--to", u.path("f"))
	u.restore(0, "home/d", "--to", u.path("d"))
	u.restore(0, "link", "--to", u.path("other"))
	u.restore(0, "home/d")
	u.shows("stat -c %a f d/* home/d/*; readlink other", "600 600 600 644 644 f")
}

func (u undoing) unitWithoutRoom() {
	before := u.do("mkdir -p p/.git; echo 1 > p/f; echo 1 > p/.git/HEAD; head -c 2M /dev/urandom > p/.git/pack")
	u.do("rm -r p")
	u.ctl(1, 0, "", "quota", "set", u.path(""), "bytes=1M")
	u.skipped(u.restore(6, "p", "--at", before), map[string]string{"pack": "room", ".git": "failed"})
	u.shows("ls -A p", "f")
	u.ctl(1, 0, "", "quota", "set", u.path(""), "bytes=10M")
	u.restore(0, "p", "--at", before)
	u.shows("ls -A p/.git", "HEAD pack")
}

// answer types lines into a restore at a terminal, and checks its exit code and some texts on the screen.
func (u undoing) answer(name, lines string, code int, texts ...string) {
	u.t.Helper()
	screen := harness.Shell(u.t, u.path(""), `code=0; printf "$2" | script -qec "$0 restore $1" /dev/null || code=$?
		test $code = $3`, harness.Program("dfsctl"), name, lines, fmt.Sprint(code))
	u.t.Log(screen)
	for _, text := range texts {
		if !strings.Contains(screen, text) {
			u.t.Errorf("the screen lacks %q", text)
		}
	}
}

func (u undoing) chosenRemoval() {
	u.do("mkdir d; echo 1 | tee d/gone d/taken d/letter d/log")
	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	u.do("echo 2 >> d/log; rm d/gone d/taken")
	u.ctl(1, 2, "dfsctl trash restore "+u.path("d"), "restore", u.path("d"))

	u.do("save d/letter 2; echo 2 > d/taken; echo 3 >> d/log")
	u.answer("d", `2\ny\n`, 6, "Restore 1 file?", "d/taken: another file has its name")
	u.shows("cd d; cat gone taken letter log", "1 2 2 1 2 3")
}

func (u undoing) questions() {
	u.do("mkdir d; echo 1 | tee f d/a d/b; save f 2; save f 3; sed -i s/1/2/ d/a; rm d/b")
	u.ctl(1, 2, "2 earlier versions", "restore", u.path("f"), "--yes")
	u.ctl(1, 2, "1 replaced", "restore", u.path("d"), "--yes")
	u.answer("f", `\n`, 4)
	u.answer("d", `2\nn\n`, 4)
	u.shows("cat f d/*", "3 2")
	u.answer("f", `y\n`, 0)
	u.answer("d", `2\ny\n`, 0, "REPLACES", "Restore 2 files, replacing 1 present file?")
	u.shows("cat f d/*", "2 1 1")
	u.answer("f", u.versions("f")[1].ID+`\n`, 0)
	u.shows("cat f", "1")
}

func (u undoing) renamed() {
	before := u.do("mkdir -p thesis/sub; echo 1 | tee thesis/log thesis/sub/f")
	takeSnapshot(u.t, u.Peer(1), u.dir, "s")
	u.do("mv thesis final; mv final/sub out; echo 2 >> final/log")
	u.ctl(1, 0, "in the snapshot s", "versions", u.path("final/log"))
	u.ctl(1, 6, "moved to "+u.path("final"), "restore", u.path("thesis"))
	u.ctl(1, 6, "moved to "+u.path("out"), "restore", u.path("final"), "--at", before, "--yes")
	u.shows("ls; cat final/log", "final out 1")
}

func (u undoing) desktop() {
	bin := fmt.Sprint(".Trash-", os.Getuid())
	u.do(`mkdir 'my letters'; echo 1 > 'my letters/f'; cd ..; mkdir -m 700 ` + bin + `; cd ` + bin + `
		mkdir files info expunged; mv '../desktop/my letters' files/x
		printf '[Trash Info]\nPath=desktop/my%%20letters\n' > info/x.trashinfo`)
	file := u.path("my letters/f")
	there := "desktop's trash, as " + u.Peer(1).Path(bin, "files/x/f")
	u.ctl(1, 6, there, "restore", file)
	u.ctl(1, 3, there, "versions", file)
	u.ctl(1, 3, there, "trash", "restore", file)
	if os.Geteuid() == 0 {
		u.do("chown 77 ../" + bin)
		u.ctl(1, 3, "neither", "restore", file)
	}
	u.do("cd ../" + bin + "; mv files/x expunged/378; rm -r expunged/* info/*")
	u.ctl(1, 3, "dfsctl trash list "+u.Peer(1).Path(bin), "restore", file)
	u.shows("ls", "")
}
