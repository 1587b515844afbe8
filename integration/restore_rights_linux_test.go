package integration

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"dfs/integration/harness"
)

// A teacher prepares an exam in her private home, takes the answers out, and publishes the folder. Her colleague may
// change it, and the pupil may only read it.
func TestReadOnlyUsersCannotRestoreRemovedContents(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	teacher := shellUser{t: t, programs: programs, peer: p, id: 3000}
	colleague := shellUser{t: t, programs: programs, peer: p, id: 3001, groups: []uint32{3000}}
	pupil := shellUser{t: t, programs: programs, peer: p, id: 3002}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 class
		install -d -m 700 -o 3000 teacher; install -d -m 700 -o 3001 colleague; install -d -m 700 -o 3002 pupil`)
	teacher.run(`umask 002; mkdir -p teacher/exam/key; cd teacher/exam; echo questions >sheet
		echo ANSWERS | tee removed overwritten replaced key/f; sync * key/f`, 0, "")
	takeSnapshot(t, p, "", "nightly")
	atFlag := " --at " + time.Now().Format(time.RFC3339Nano)
	teacher.run(`cd teacher/exam; rm -r removed key; echo blank >overwritten; sed -i s/ANSWERS/blank/ replaced
		cd ../..; mv teacher/exam class`, 0, "")

	fx := davFixture{peer: p, state: t.TempDir()}
	fx.davServer = startWebDAV(t, p.Mount, fx.state)
	teacherLogin := fx.runServe(t, "user add teacher class --account 3000:3000 --history")
	pupilLogin := fx.runServe(t, "user add pupil class --account 3002:3002 --history")
	guestLogins := []*davServer{fx.runServe(t, "user add guest class --account 3000:3000 --read-only"),
		fx.runServe(t, "link add class")}
	for _, name := range []string{"exam/removed", "exam/overwritten", "exam/replaced", "exam/key/f"} {
		file := "class/" + name
		id := listVersions(t, p, p.Path(file), 1)[0].ID
		pupil.run("dfsctl versions "+file, 0, "no earlier versions")
		pupil.run("dfsctl restore --to pupil "+file+atFlag, 4, "ask its owner")
		pupil.run("dfsctl restore --to pupil "+file+" --id "+id, 4, "ask its owner")
		pupil.run("! dfsctl restore --to pupil "+file, 0, "next: ")
		pupil.run("dfsctl trash restore --to pupil "+file, 4, "ask its owner")

		version := name + "?id=" + url.QueryEscape(id)
		fx.request(pupilLogin, 200, "GET @saves/"+name, `"id"`)
		for _, login := range append(guestLogins, pupilLogin) {
			fx.request(login, 403, "GET @save/"+version, "ANSWERS")
			fx.request(login, 403, "POST @trash/"+version)
		}
		if got := fx.request(teacherLogin, 200, "GET @save/"+version); got != "ANSWERS\n" {
			t.Errorf("the teacher's download of %s has %q", name, got)
		}
	}

	restoreCommand := "dfsctl restore class/exam --yes" + atFlag + " --to "
	pupil.run(restoreCommand+"pupil/mine", 6, "permission denied")
	pupil.run("cat pupil/mine/sheet; grep -r ANSWERS pupil class", 1, "questions")
	colleague.run(restoreCommand+"colleague/mine", 6, "another path then")
	colleague.run("test $(grep -r ANSWERS colleague | wc -l) = 4", 0, "")
	teacher.run(restoreCommand+"teacher/mine", 6, "another path then")
	teacher.run("test $(grep -r ANSWERS teacher | wc -l) = 4", 0, "")
}

// An ACL shuts Bob out of one directory of a shared folder.
func TestRestoreDoesNotBypassDirectoryACL(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001, groups: []uint32{3000}}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 all ann`)
	mustCtl(t, p, "shared", "add", p.Path("all"), "--group", "3000")
	ann.run(`mkdir all/hr ann/hr; setfacl -m u:3001:- all/hr ann/hr; echo SECRET | tee all/hr/pay ann/hr/pay
		sync all/hr/pay ann/hr/pay`, 0, "")
	atFlag := " --at " + time.Now().Format(time.RFC3339Nano)

	ann.run("dfsctl restore all/hr/pay --to all/copy"+atFlag, 6, "more people could read it")
	ann.run("rm -r all/hr ann/hr; mkdir all/hr ann/hr; dfsctl restore all/hr/pay"+atFlag, 6, "in a private folder")
	ann.run("dfsctl trash restore all/hr/pay --to all/hr/pay", 4, "more people could read")

	fx := davFixture{peer: p, state: t.TempDir()}
	fx.davServer = startWebDAV(t, p.Mount, fx.state)
	for dir, status := range map[string]int{"all": 403, "ann": 200} {
		login := fx.runServe(t, "user add "+dir+" "+dir+" --account 3000:3000 --history")
		id := listVersions(t, p, p.Path(dir, "hr/pay"), 1)[0].ID
		fx.request(login, status, "POST @trash/hr/pay?as=old&id="+url.QueryEscape(id))
	}
	ann.run("cat ann/hr/old", 0, "SECRET")
	bob.run("! grep -rs SECRET all ann | grep .", 0, "") // an unreadable file makes the first grep fail in any case
}

func TestRestoreToOtherPathAddsNoReaders(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001, groups: []uint32{3000}}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 all ann`)
	mustCtl(t, p, "shared", "add", p.Path("all"), "--group", "3000")
	ann.run(`umask 022; mkdir -p all/hr ann/home/d ann/home/e ann/tree ann/empty; chmod 700 ann/home
		setfacl -m u:3001:- all/hr; echo plain >all/plain
		echo SECRET | tee all/hr/f ann/home/f ann/home/d/f ann/home/e/f ann/tree/f; chmod 600 ann/tree/f
		sync all/plain all/hr/f ann/home/f ann/home/?/f ann/tree/f`, 0, "")
	mustCtl(t, p, "snapshot", "create", p.Mount, "s")
	ann.run("rm -r all/plain all/hr/f ann/home/* ann/tree", 0, "")

	for _, command := range []string{"snapshot restore %s s --to %s.1", "trash restore %s --to %s.2"} {
		restoreCommand := func(from, to string) string { return "dfsctl " + fmt.Sprintf(command, from, to) }
		ann.run(restoreCommand("all/hr/f", "all/f"), 4, "in a private folder")
		ann.run(restoreCommand("ann/tree", "all/tree"), 4, "more people could read")
		ann.run(restoreCommand("all/hr/f", "ann/home/pay"), 0, "")
		ann.run(restoreCommand("ann/home/f", "ann/f"), 0, "is closed to those")
		ann.run(restoreCommand("ann/home/d", "ann/d"), 0, "is closed to those")
		ann.run(restoreCommand("all/plain", "all/plain"), 0, "")
	}
	ann.run("dfsctl snapshot restore ann/home/e s --to ann/empty", 0, "is closed to those")
	ann.run("echo $(stat -c %a ann/f.? ann/d.? ann/empty all/plain.?)", 0, "600 600 700 700 700 664 664")
	ann.run("test $(grep -r SECRET all ann | wc -l) = 7", 0, "")
	bob.run("! grep -rs SECRET all ann | grep .", 0, "")
}
