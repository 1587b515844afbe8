package integration

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// homeUser is a shellUser with a home directory. Commands run there, and $D is the mount.
type homeUser struct {
	shellUser
	home string
}

const sharedGroup = 4000 // the group of all homeUsers

// newHomeUser also creates the private folder $D/name.
func newHomeUser(t *testing.T, programs string, peer *harness.Peer, name string, id uint32) homeUser {
	user := homeUser{
		shellUser{t: t, programs: programs, peer: peer, id: id, groups: []uint32{sharedGroup}},
		t.TempDir(),
	}
	harness.Shell(t, peer.Mount, fmt.Sprintf(`install -d -m 700 -o %d -g %[1]d %s "$0"`, id, name), user.home)
	return user
}

func (u homeUser) run(script string, code int, want ...string) {
	u.t.Helper()
	out := u.shellUser.run("export D=$PWD HOME='"+u.home+"'; umask 022; cd; "+script, code, "")
	for _, text := range want {
		if !strings.Contains(out, text) {
			u.t.Errorf("%s: want %q:\n%s", script, text, out)
		}
	}
	if u.t.Failed() {
		u.t.FailNow()
	}
}

// awaitSuccess repeats a command until it succeeds.
func (u homeUser) awaitSuccess(command string) {
	u.t.Helper()
	u.run("for i in $(seq 450); do { "+command+"; } >/dev/null 2>&1 && exit; sleep 0.2; done; "+
		"dfsctl sync list; false", 0)
}

// startSync starts `dfsctl sync run`, as the service would.
func (u homeUser) startSync() (stop func(syscall.Signal)) {
	var log bytes.Buffer
	cmd := exec.Command(u.programs+"/dfsctl", "sync", "run")
	cmd.Dir = "/"
	cmd.Env = []string{"HOME=" + u.home}
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: u.id, Gid: u.id, Groups: u.groups}}
	must(u.t, cmd.Start())

	var once sync.Once
	stop = func(signal syscall.Signal) {
		once.Do(func() {
			must(u.t, cmd.Process.Signal(signal))
			if err := cmd.Wait(); (err != nil && signal == syscall.SIGTERM) || u.t.Failed() {
				u.t.Errorf("dfsctl sync run: %v\n%s", err, &log)
			}
		})
	}
	u.t.Cleanup(func() { stop(syscall.SIGTERM) })
	u.awaitSuccess(fmt.Sprintf("grep -x %d .local/state/dfs/sync/run.lock", cmd.Process.Pid))
	return stop
}

// startAnnsLaptop starts a server, and a laptop on which Ann works.
func startAnnsLaptop(t *testing.T) (server *harness.Peer, ann homeUser) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{})
	return c.Peer(1), newHomeUser(t, programs, c.AddWithFlags("--no-store"), "ann", 3000)
}

func TestSyncKeepsFolderEqualFromAddToRemove(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	const addCommand = "dfsctl sync add docs $D/ann/docs "
	ann.run("mkdir -p docs/sub; echo one >docs/sub/a; echo two >docs/b; touch docs/c.o", 0)
	ann.run("dfsctl sync add $D/ann docs", 2, "the local folder comes first")
	ann.run("dfsctl sync add ~ $D/ann", 4, "which dfs itself uses")
	ann.run("dfsctl sync add docs $D/anne/docs", 3, "there is no folder")
	ann.run("dfsctl sync add docs/b $D/ann", 2, "not a directory")
	ann.run(addCommand+"--ignore '['", 2, "cannot ignore")

	ann.run(addCommand+"--dry-run --json; test ! -e $D/ann/docs; test ! -e docs/.dfs-sync", 0,
		`"upload":{"files":3,"bytes":8}`)
	ann.run(addCommand+"--ignore '*.o'", 0, "2 files, 8 B", "is equal: 2 files", "No service runs")
	ann.run("dfsctl sync add docs/sub $D/ann/other", 7, "overlaps")
	ann.run("dfsctl sync list --wait", 6, "is stopped")

	ann.startSync()
	ann.run("dfsctl sync run", 7, "keeps your folders already")
	ann.run(addCommand+"--ignore ''; ls $D/ann/docs", 0, "c.o")

	ann.run("mv docs/sub docs/moved; echo three >docs/moved/a; rm docs/b", 0)
	harness.Shell(t, server.Path("ann/docs"), `echo far >"$0"`, "caf\xe9")
	ann.awaitSuccess("diff -r -x .dfs-sync -x '.dfs-sync-*.marker' docs $D/ann/docs")

	ann.run("dfsctl versions docs/b", 3, "lies in a synced folder", "/ann/docs/b\n")
	ann.run("dfsctl trash list $D/ann; dfsctl trash restore $D/ann/docs/b", 0, "/ann/docs/b\n")
	ann.awaitSuccess("grep two docs/b")
	ann.run("chmod go= docs/moved", 0)
	ann.awaitSuccess("stat -c %a $D/ann/docs/moved | grep -x 700")

	ann.peer.Terminate()
	ann.awaitSuccess("dfsctl sync list | grep 'is offline'")
	ann.run("echo train >docs/b; dfsctl sync run --once", 6, "not mounted")
	harness.Shell(t, server.Path("ann/docs"), "echo home >b")

	ann.peer.Restart()
	ann.awaitSuccess("grep home docs/b && grep train $D/ann/docs/b.conflict-1")
	ann.awaitSuccess("cd $D; dfsctl status | grep 'has 1 conflict'")
	ann.run("dfsctl sync remove docs/; diff -r -x .dfs-sync docs $D/ann/docs; cat docs/moved/a; dfsctl sync list", 0,
		"three", "no folder is synced")
}

func TestSyncPausesBeforeMassRemovals(t *testing.T) {
	_, ann := startAnnsLaptop(t)
	stop := ann.startSync()
	ann.run("for i in $(seq 30); do echo $i >$D/ann/$i; done; dfsctl sync add 'my docs' $D/ann", 0, "equal: 30 files")
	stop(syscall.SIGKILL)
	ann.run("rm my*/*; dfsctl sync run --once", 6, "is paused", "/my docs' --delete")
	ann.run("cd $D; dfsctl status || :; dfsctl status --json || :", 0, "is paused", `"cause":"too_many_removals"`)
	ann.run("dfsctl sync resume my* --keep; cat my*/30", 0, "equal: 30 files")
	ann.run("mv my* away; mkdir 'my docs'; dfsctl sync resume my* --delete", 4, "was replaced")
	ann.run("mv -T away my*; rm my*/*; dfsctl sync resume my* --delete; test ! -e $D/ann/1", 0, "equal: 0 files")
	ann.run("dfsctl trash restore $D/ann; dfsctl sync run --once", 0, "equal: 30 files")
}

func TestSyncResumesWithoutSettingFilesBack(t *testing.T) {
	_, ann := startAnnsLaptop(t)
	const resumeAndShow = "; dfsctl sync resume docs --keep; cd $D/ann/docs; grep . *"
	ann.run(`mkdir docs; echo old | tee docs/f docs/g; dfsctl sync add docs $D/ann/docs
		cp -a docs local; echo new | tee docs/f docs/g; dfsctl sync run --once`, 0)
	ann.run("mv docs away; cp -r local docs"+resumeAndShow, 0, "f:new", "f.conflict-1:old")

	ann.run(`rm docs/*conflict*; dfsctl sync run --once; cp -a $D/ann/docs drive
		echo newer | tee docs/f docs/g; touch -d yesterday docs/f; touch -d tomorrow docs/g; dfsctl sync run --once`, 0)
	ann.run("rm -r $D/ann/docs; cp -a drive $D/ann/docs; echo since >$D/ann/docs/g"+resumeAndShow, 0,
		"f:newer", "f.conflict-1:new\n", "g:since", "g.conflict-1:newer")
}

func TestSyncAsksBeforeSyncingFormerlyIgnoredFiles(t *testing.T) {
	_, ann := startAnnsLaptop(t)
	const addCommand = "dfsctl sync add docs $D/ann "
	addAnswering := func(word string) string {
		return "echo " + word + " | " + harness.NeedProgram(t, "script", "bsdutils") +
			" -qec '" + addCommand + "--ignore x' /dev/null"
	}
	ann.run("mkdir docs; echo 1 | tee docs/film docs/private; "+addCommand+"--ignore=~/docs/private", 0,
		"/docs/private matches 1 file", "equal: 1 file")
	ann.run(addCommand+"--ignore ~/docs/private --ignore film; rm docs/film", 0, "film matches 1 file")
	ann.run(addCommand+"--ignore x --dry-run --json", 0, `"unignored":["film","private"]`)
	ann.run(addAnswering("n"), 4, "begins to travel: private", "[y/N]", "nothing was changed")
	ann.run("dfsctl sync run --once; test ! -e $D/ann/private", 0)
	ann.run(addAnswering("y")+"; cat docs/film $D/ann/private", 0, "equal: 2 files")
}

func TestSyncWaitsForAnOpenDatabase(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	sqlCommand := func(file, statement string) string {
		return fmt.Sprintf(`python3 -c 'import sqlite3, sys; db = sqlite3.connect(sys.argv[1], isolation_level=None)
print(db.execute(sys.argv[2]).fetchall()); db.close()' %s '%s'; `, file, statement)
	}
	program := harness.NewPython(t)

	ann.run(sqlCommand("$D/ann/a.db", "create table t(n)")+"dfsctl sync add docs $D/ann", 0)
	program.Must(t, fmt.Sprintf("import sqlite3; db = sqlite3.connect(%q, isolation_level=None)",
		server.Path("ann/a.db")))
	ann.run(sqlCommand("docs/a.db", "insert into t values(1)")+"dfsctl sync run --once", 6, "unsent: a.db", "close it")
	program.Must(t, `db.execute("insert into t values(2)"); db.close()`)

	ann.awaitSuccess("dfsctl sync run --once")
	for _, dir := range []string{"docs", "$D/ann"} {
		ann.run(sqlCommand(dir+"/a.db", "select n from t")+sqlCommand(dir+"/a.conflict-1.db", "select n from t"), 0,
			"[(2,)]\n[(1,)]")
	}
}

func TestSyncKeepsTheWritesOfAPeerThatWasAway(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{Env: []string{"DFS_SESSION_EXPIRY=3s"}})
	ann := newHomeUser(t, programs, c.Peer(1), "ann", 3000)
	laptop := c.AddWithFlags("--no-store")
	ann.run("mkdir -p docs/sub; echo old | tee docs/a.txt docs/b docs/sub/c; dfsctl sync add docs $D/ann", 0)

	program := harness.NewPython(t)
	program.Must(t, fmt.Sprintf("files = [open(%q + n, 'a') for n in ('/a.txt', '/b', '/sub/c')]", laptop.Path("ann")))
	laptop.Freeze()
	ann.run("echo new >docs/a.txt; rm -r docs/b docs/sub", 0)
	ann.awaitSuccess("dfsctl sync run --once")
	laptop.Thaw()
	laptop.WaitReady()

	program.Must(t, "[(f.write('late'), f.close()) for f in files]")
	ann.awaitSuccess("dfsctl sync run --once; cat docs/a.conflict-1.txt docs/b.conflict-1 $D/lost+found-3000/c")
	ann.run("cat docs/* $D/lost+found-3000/c", 0, "old\nlatenew\nold\nlateold\nlate")
}

func TestSyncGoesOnBesideStuckFiles(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	if err := syscall.Mount("tmpfs", ann.home, "tmpfs", 0, "size=16m,uid=3000"); err != nil {
		harness.SkipOrFail(t, "cannot mount a tmpfs: "+err.Error())
	}
	t.Cleanup(func() { must(t, syscall.Unmount(ann.home, syscall.MNT_DETACH)) })

	ann.run(`mkdir -p docs/small $D/ann/small; head -c 20M /dev/urandom >$D/ann/film; cd docs
		head -c 2M /dev/urandom >small/big; echo x >secret; chmod 0 secret; mkfifo pipe
		n=$(printf %0255d 1); echo fine >$n; mkdir deep; cd deep
		for i in $(seq 15); do mkdir $n; cd $n; done; echo x >$n`, 0)
	ctlOK(t, server, "quota", "set", server.Path("ann/small"), "bytes=1M")

	ann.run("dfsctl sync add docs $D/ann", 6, "unsent: small/big", "larger quota", "unsent: secret", "chmod",
		"unsent: film", "free up space", "unsent: deep/", "shorter names", "skipped: pipe")
	ann.run(`grep fine $D/ann/0*; rm -r docs/deep $D/ann/film; chmod 600 docs/secret; mv docs/small/big docs
		echo changed | tee docs/0*; dfsctl sync run --once; grep changed $D/ann/0*`, 0, "equal: 3 files")
}

func TestSyncSharesFolderBetweenTwoAccounts(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	bob := newHomeUser(t, ann.programs, server, "bob", 3001)
	harness.Shell(t, server.Mount, "install -d -m 770 family")
	ctlOK(t, server, "shared", "add", server.Path("family"), "--group", fmt.Sprint(sharedGroup))
	bob.run("mkdir family; dfsctl sync add family $D/ann", 4, "permission denied")
	harness.Shell(t, server.Mount, "touch open closed; chmod 644 open; chmod 600 closed")
	bob.run(
		harness.NeedProgram(t, "curl", "curl")+` -s -d '{"paths":["/open","/closed","/ann/none"]}' --unix-socket `+
			admin.PublicSocket(server.Data)+" http://control/v1/writers", 0,
		`[{"state":"none"},{"state":"denied"},{"state":"denied"}]`)

	for _, user := range []homeUser{ann, bob} {
		user.startSync()
		user.run("dfsctl sync add family $D/family", 0, "is equal")
	}

	ann.run("umask 077; mkdir family/lists; echo milk >family/lists/shop", 0)
	bob.awaitSuccess("grep milk family/lists/shop")
	bob.run("echo eggs >>family/lists/shop", 0)
	ann.awaitSuccess("grep eggs family/lists/shop")
	ann.run("rm -r family/lists", 0)
	bob.awaitSuccess("test ! -e family/lists")
	bob.run("dfsctl trash restore $D/family/lists", 0)
	ann.awaitSuccess("grep eggs family/lists/shop")
	ann.run("dfsctl sync list --wait", 0, "equal: 1 file\n")
}

// The peer's own user asks on the control socket, and others on the public one.
func TestSyncLetsTheLaptopRest(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := startResting(t, 2, harness.Options{})
	laptop := c.AddWithFlags("--no-store")
	harness.Shell(t, c.Peer(1).Mount, "mkdir ann owner")
	users := map[string]homeUser{}
	for name, id := range map[string]uint32{"ann": 3000, "owner": 0} {
		users[name] = newHomeUser(t, programs, laptop, name, id)
		users[name].startSync()
		// So many new files make the laptop take the directory's delegation, which it must give up to rest.
		users[name].run("mkdir docs; for i in $(seq 40); do seq 999 >docs/$i; done; "+
			"dfsctl sync add --no-service docs $D/"+name, 0, "is equal")
	}

	waitUntil(t, "the laptop rests", func() bool {
		info := leaderViewOf(t, c, laptop)
		return info.Batched && !info.Lease
	})

	harness.Shell(t, c.Peer(1).Mount, "echo news | tee ann/letter owner/letter")
	for _, user := range users {
		waitUntil(t, "the letter arrives", func() bool {
			_, err := os.Stat(user.home + "/docs/letter")
			return err == nil
		})
	}
}

func TestWritersReportsFilesOpenForWriting(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})
	local, remote := c.Peer(1), c.Peer(2)
	longPath := "/" + strings.Repeat("<", 250) // so many of them need several requests
	paths := append(slices.Repeat([]string{longPath}, 100), "/read", "/written", "/mapped", "/own", "/missing")

	awaitStates := func(want ...string) {
		t.Helper()
		eventually(t, "the writers", func() error {
			answers, err := local.Admin.Writers(t.Context(), paths)
			if err == nil && !slices.EqualFunc(answers[100:], want,
				func(w admin.Writing, state string) bool { return w.State == state }) {
				err = fmt.Errorf("%v instead of %v", answers[100:], want)
			}
			return err
		})
	}

	harness.Shell(t, local.Mount, `echo text | tee read written mapped own ".$0"`, longPath)
	localPy, remotePy := harness.NewPython(t), harness.NewPython(t)
	localPy.Must(t, fmt.Sprintf("f = open(%q, 'a')", local.Path("own")))
	remotePy.Must(t, fmt.Sprintf("import mmap, os; os.chdir(%q); r, w = open('read'), open('written', 'a'); "+
		"f = open('mapped', 'r+'); m = mmap.mmap(f.fileno(), 0); f.close()", remote.Mount))

	awaitStates("none", "open", "open", "open", "absent")
	remote.Freeze()
	awaitStates("unknown", "unknown", "unknown", "open", "absent")
	remote.Thaw()
	remotePy.Kill()
	awaitStates("none", "none", "none", "open", "absent")
	remote.Terminate()
	awaitStates("none", "none", "none", "open", "absent")
}
