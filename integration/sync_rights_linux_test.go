package integration

import (
	"fmt"
	"testing"

	"dfs/integration/harness"
)

// wantNoWarning ends a script with the check that no synced folder has a warning.
const wantNoWarning = `; list=$(dfsctl sync list); ! echo "$list" | grep warning`

func startTwoHomeUsers(t *testing.T) (server *harness.Peer, ann, bob homeUser) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	server = harness.Start(t, 1, harness.Options{}).Peer(1)
	return server, newHomeUser(t, programs, server, "ann", 3000), newHomeUser(t, programs, server, "bob", 3001)
}

func TestSyncKeepsPrivateFoldersPrivate(t *testing.T) {
	server, ann, bob := startTwoHomeUsers(t)
	harness.Shell(t, server.Mount, "install -d -m 1777 open; install -d -m 770 family")
	ctlOK(t, server, "shared", "add", server.Path("family"), "--group", fmt.Sprint(sharedGroup))
	ann.run("mkdir new had ours $D/open/had; echo text | tee new/f had/f ours/f", 0)
	ann.run("dfsctl sync add new $D/open/new --json", 0, `"drive":"only you"`)
	bob.run("cat $D/open/new/f", 1, "Permission denied")
	ann.run("dfsctl sync add ours $D/family/ours --private", 4, "not yours alone")
	ann.run("dfsctl sync add ours $D/family/ours", 0, "the members of the group 4000")

	const addCommand = "dfsctl sync add had $D/open/had "
	ann.run(addCommand+"--yes", 0, "all users can enter")
	ann.run("dfsctl sync list", 0, "warning: only you can enter", "--private closes it")
	ann.run(addCommand+"--private=false"+wantNoWarning, 0)
	ann.run(addCommand+"--private --dry-run", 0, "close to others")
	bob.run("cat $D/open/had/f $D/family/ours/f", 0)
	ann.run(addCommand+"--private"+wantNoWarning, 0)
	bob.run("cat $D/open/had/f", 1, "Permission denied")
}

func TestSyncKeepsModesAndOwnersInGroupFolder(t *testing.T) {
	server, ann, bob := startTwoHomeUsers(t)
	harness.Shell(t, server.Mount, fmt.Sprint("install -d -m 2775 club -g ", sharedGroup))
	bob.run("umask 002; echo 1 >$D/club/bobs", 0)
	const showModes = "; cd $D/club; stat -c '%n %a %u:%g' *"
	ann.run(
		"mkdir club; echo 2 | tee club/diary club/news; chmod 640 club/diary; dfsctl sync add club $D/club"+showModes,
		0, "diary 640 3000:3000", "news 644 3000:4000")
	ann.run("chmod -R go= club; echo 3 >$D/club/news; dfsctl sync run --once; grep 3 club/news"+showModes,
		0, "bobs 664 3001:4000", "diary 600", "news 600")
}

func TestSyncWarnsOfPrivateFilesThatOthersCanRead(t *testing.T) {
	server, ann, bob := startTwoHomeUsers(t)
	harness.Shell(t, server.Mount, fmt.Sprint("install -d -m 2775 club -g ", sharedGroup))
	bob.run("umask 007; echo name >$D/club/form", 0)
	ann.run("mkdir own; echo 1 | tee own/f $D/ann/f; chmod 600 own/f; dfsctl sync add own $D/ann"+wantNoWarning, 0)
	ann.run(`mkdir club; f=$(printf 'caf\351'); echo 1 | tee club/$f $D/club/$f; chmod 600 club/$f
		dfsctl sync add club $D/club --private=false`, 0, "all users can read")
	const warning = "only you can read ~/club/form, but the members of the group 4000 can read"
	ann.run("chmod 600 club/form; dfsctl sync run --once", 0, warning, "another user owns it")
	ann.run("echo Ann >club/form; dfsctl sync run --once >/dev/null; dfsctl sync list", 0, warning, "chmod go=")
	ann.run("chmod go= $D/club/*"+wantNoWarning, 0)
	bob.run("cat $D/club/form", 1, "Permission denied")
}

func TestSyncMakesAFileWritableAgain(t *testing.T) {
	_, ann, _ := startTwoHomeUsers(t)
	const syncAndGrepModes = "dfsctl sync run --once && stat -c %a $D/ann/here docs/there | xargs | grep "
	ann.run("mkdir docs; touch docs/here docs/there; dfsctl sync add docs $D/ann", 0)
	ann.run("chmod a-w docs/here $D/ann/there", 0)
	ann.awaitSuccess(syncAndGrepModes + "'444 444'")
	ann.run("chmod a+w docs/here $D/ann/there", 0)
	ann.awaitSuccess(syncAndGrepModes + "'644 644'")
}

func TestWritersVersionChangesOnlyOnWrite(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{})

	versionAfter := func(p *harness.Peer, script string) uint64 {
		harness.Shell(t, p.Mount, script)
		answers, err := c.Peer(1).Admin.Writers(t.Context(), []string{"/f"})
		must(t, err)
		return answers[0].Written
	}

	for _, p := range []*harness.Peer{c.Peer(1), c.Peer(2)} {
		var first uint64
		harness.Shell(t, p.Mount, "echo 1 >f; sync f")
		waitUntil(t, "it has a version", func() bool { first = versionAfter(p, ":"); return first != 0 })
		if version := versionAfter(p, "mv f g; touch -c g; chmod 600 g; mv g f"); version != first {
			t.Errorf("version %d became %d without a write", first, version)
		}
		if versionAfter(p, "echo 2 1<>f") == first {
			t.Error("a write kept the version")
		}
	}
}
