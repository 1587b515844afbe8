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
func TestPupilsGetNoRemovedAnswers(t *testing.T) {
	harness.Together(t)
	programs := programsForAll(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	teacher := person{t: t, programs: programs, at: p, id: 3000}
	colleague := person{t: t, programs: programs, at: p, id: 3001, groups: []uint32{3000}}
	pupil := person{t: t, programs: programs, at: p, id: 3002}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 class
		install -d -m 700 -o 3000 teacher; install -d -m 700 -o 3001 colleague; install -d -m 700 -o 3002 pupil`)
	teacher.types(`umask 002; mkdir -p teacher/exam/key; cd teacher/exam; echo questions >sheet
		echo ANSWERS | tee removed overwritten replaced key/f; sync * key/f`, 0, "")
	takeSnapshot(t, p, "", "nightly")
	then := " --at " + time.Now().Format(time.RFC3339Nano)
	teacher.types(`cd teacher/exam; rm -r removed key; echo blank >overwritten; sed -i s/ANSWERS/blank/ replaced
		cd ../..; mv teacher/exam class`, 0, "")

	h := household{peer: p, state: t.TempDir()}
	h.davServer = startWebDAV(t, p.Mount, h.state)
	teachers := h.serve(t, "user add teacher class --account 3000:3000")
	pupils := h.serve(t, "user add pupil class --account 3002:3002")
	guests := []*davServer{h.serve(t, "user add guest class --account 3000:3000 --read-only"),
		h.serve(t, "link add class")}
	for _, name := range []string{"exam/removed", "exam/overwritten", "exam/replaced", "exam/key/f"} {
		file := "class/" + name
		id := savesOf(t, p, p.Path(file), 1)[0].ID
		pupil.types("dfsctl versions "+file, 0, "no earlier versions")
		pupil.types("dfsctl restore --to pupil "+file+then, 4, "ask its owner")
		pupil.types("dfsctl restore --to pupil "+file+" --id "+id, 4, "ask its owner")
		pupil.types("! dfsctl restore --to pupil "+file, 0, "next: ")
		pupil.types("dfsctl trash restore --to pupil "+file, 4, "ask its owner")

		version := name + "?id=" + url.QueryEscape(id)
		h.try(pupils, 200, "GET @saves/"+name, `"id"`)
		for _, s := range append(guests, pupils) {
			h.try(s, 403, "GET @save/"+version, "ANSWERS")
			h.try(s, 403, "POST @trash/"+version)
		}
		if got := h.try(teachers, 200, "GET @save/"+version); got != "ANSWERS\n" {
			t.Errorf("the teacher's download of %s has %q", name, got)
		}
	}

	restore := "dfsctl restore class/exam --yes" + then + " --to "
	pupil.types(restore+"pupil/mine", 6, "permission denied")
	pupil.types("cat pupil/mine/sheet; grep -r ANSWERS pupil class", 1, "questions")
	colleague.types(restore+"colleague/mine; test $(grep -r ANSWERS colleague | wc -l) = 4", 0, "")
	teacher.types(restore+"teacher/mine; test $(grep -r ANSWERS teacher | wc -l) = 4", 0, "")
}

// An ACL shuts Bob out of one directory of a shared folder.
func TestARestoreKeepsAMemberShutOut(t *testing.T) {
	harness.Together(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := programsForAll(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := person{t: t, programs: programs, at: p, id: 3000}
	bob := person{t: t, programs: programs, at: p, id: 3001, groups: []uint32{3000}}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 all ann`)
	mustCtl(t, p, "shared", "add", p.Path("all"), "--group", "3000")
	ann.types(`mkdir all/hr ann/hr; setfacl -m u:3001:- all/hr ann/hr; echo SECRET | tee all/hr/pay ann/hr/pay
		sync all/hr/pay ann/hr/pay`, 0, "")
	then := " --at " + time.Now().Format(time.RFC3339Nano)

	ann.types("dfsctl restore all/hr/pay --to all/copy"+then, 6, "more people could read it")
	ann.types("rm -r all/hr ann/hr; mkdir all/hr ann/hr; dfsctl restore all/hr/pay"+then, 6, "in a private folder")
	ann.types("dfsctl trash restore all/hr/pay --to all/hr/pay", 4, "more people could read")

	h := household{peer: p, state: t.TempDir()}
	h.davServer = startWebDAV(t, p.Mount, h.state)
	for dir, status := range map[string]int{"all": 403, "ann": 200} {
		page := h.serve(t, "user add "+dir+" "+dir+" --account 3000:3000")
		id := savesOf(t, p, p.Path(dir, "hr/pay"), 1)[0].ID
		h.try(page, status, "POST @trash/hr/pay?as=old&id="+url.QueryEscape(id))
	}
	ann.types("cat ann/hr/old", 0, "SECRET")
	bob.types("! grep -rs SECRET all ann", 0, "")
}

func TestOtherPathsGetNoReadersFromTrashOrSnapshots(t *testing.T) {
	harness.Together(t)
	harness.NeedProgram(t, "setfacl", "acl")
	programs := programsForAll(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := person{t: t, programs: programs, at: p, id: 3000}
	bob := person{t: t, programs: programs, at: p, id: 3001, groups: []uint32{3000}}

	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 755 -o 3000 all ann`)
	mustCtl(t, p, "shared", "add", p.Path("all"), "--group", "3000")
	ann.types(`umask 022; mkdir -p all/hr ann/home/d ann/home/e ann/tree ann/empty; chmod 700 ann/home
		setfacl -m u:3001:- all/hr; echo plain >all/plain
		echo SECRET | tee all/hr/f ann/home/f ann/home/d/f ann/home/e/f ann/tree/f; chmod 600 ann/tree/f
		sync all/plain all/hr/f ann/home/f ann/home/?/f ann/tree/f`, 0, "")
	mustCtl(t, p, "snapshot", "create", p.Mount, "s")
	ann.types("rm -r all/plain all/hr/f ann/home/* ann/tree", 0, "")

	for _, command := range []string{"snapshot restore %s s --to %s.1", "trash restore %s --to %s.2"} {
		restore := func(from, to string) string { return "dfsctl " + fmt.Sprintf(command, from, to) }
		ann.types(restore("all/hr/f", "all/f"), 4, "in a private folder")
		ann.types(restore("ann/tree", "all/tree"), 4, "more people could read")
		ann.types(restore("all/hr/f", "ann/home/pay"), 0, "")
		ann.types(restore("ann/home/f", "ann/f"), 0, "is closed to those")
		ann.types(restore("ann/home/d", "ann/d"), 0, "is closed to those")
		ann.types(restore("all/plain", "all/plain"), 0, "")
	}
	ann.types("dfsctl snapshot restore ann/home/e s --to ann/empty", 0, "is closed to those")
	ann.types("echo $(stat -c %a ann/f.? ann/d.? ann/empty all/plain.?)", 0, "600 600 700 700 700 664 664")
	ann.types("test $(grep -r SECRET all ann | wc -l) = 7", 0, "")
	bob.types("! grep -rs SECRET all ann | grep .", 0, "")
}
