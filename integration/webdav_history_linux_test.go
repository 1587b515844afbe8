package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// startClearedFolder serves a drive whose folder d belongs to nobody. Its file "erased" is left only in the snapshot s
// and in the trash.
func startClearedFolder(t *testing.T) davFixture {
	testenv.Need(t, testenv.OtherUsers)
	harness.Parallel(t)
	fx := davFixture{peer: harness.Start(t, 1, harness.Options{}).Peer(1), state: t.TempDir()}
	harness.Shell(t, fx.peer.Mount, `chmod 755 ../../..; mkdir d; cd d; echo DELETED >erased; echo text >f
		ln -s .snapshots/s past; chown -hR 65534:65534 .`)
	takeSnapshot(t, fx.peer, "d", "s")
	version, err := fx.peer.Admin.FindInSnapshot(t.Context(), "/d/f", "s")
	must(t, err)
	fx.snapshot = version.Snapshot.ID
	fx.moveToTrash(t, "d", "erased")

	fx.davServer = startWebDAV(t, fx.peer.Mount, fx.state)
	return fx
}

// runUser runs `dfsctl serve user`, and checks that it prints a text.
func (fx davFixture) runUser(t *testing.T, line, want string) {
	t.Helper()
	out := harness.Shell(t, fx.peer.Mount, `"$0" serve user $1 --state "$2" 2>&1`, harness.Program("dfsctl"), line,
		fx.state)
	if !strings.Contains(out, want) {
		t.Errorf("serve user %s printed %q, want %q", line, out, want)
	}
}

func TestWebDAVLoginSeesHistoryOnlyIfGiven(t *testing.T) {
	fx := startClearedFolder(t)
	bob := fx.runServe(t, "user add bob d --account nobody")
	notOwner := fx.runServe(t, "user add root d")

	for _, login := range []*davServer{bob, notOwner} {
		for _, dir := range []string{".snapshots/s/", "past/", ".snapshots/none/"} {
			for _, line := range []string{"GET %erased", "PROPFIND %", "GET @file/%erased", "GET @file/%erased/x",
				"GET @zip/%"} {
				fx.request(login, 404, strings.ReplaceAll(line, "%", dir))
			}
			for _, line := range []string{"COPY %erased mine", "COPY % mine", "MOVE %erased mine", "COPY f %erased",
				"MOVE f %new", "PUT %erased", "PUT %erased/x", "MKCOL %new", "DELETE %erased", "LOCK %erased",
				"PROPPATCH %erased", "PATCH %erased?upload=0123456789abcdef&size=0&at=0"} {
				text := fx.request(login, 403, strings.ReplaceAll(line, "%", dir))
				if !strings.Contains(text, "earlier files") {
					t.Errorf("%s in %s is refused with %q, want the same answer for all names", line, dir, text)
				}
			}
		}

		for _, line := range []string{"GET @trash/", "POST @trash/erased", "GET @versions/f", "GET @earlier/erased?S",
			"POST @earlier/erased?S", "GET @saves/erased", "GET @save/erased?id=1", "POST @save/erased?id=1"} {
			fx.request(login, 403, line)
		}
		for _, line := range []string{"GET @trash/?rules", "GET @zip/", "GET @search/?find=eras", "GET ."} {
			fx.request(login, 200, line, "erased", "DELETED")
		}
		fx.request(login, 404, "POST @links/past?U")
		fx.request(login, 204, "PUT f")
		fx.request(login, 409, "PUT f/below")
	}

	fx.runUser(t, "renew bob --history", "with history")
	for _, login := range []*davServer{bob, fx.runServe(t, "user add nobody d")} {
		fx.request(login, 200, "GET past/erased")
		fx.request(login, 200, "GET @trash/")
	}
	fx.runUser(t, "renew bob --history=false", "without history")
	fx.request(bob, 404, "GET past/erased")

	ofSnapshot := startWebDAV(t, fx.peer.Path("d/.snapshots/s"), t.TempDir(), "--read-only")
	for _, line := range []string{"GET erased", "GET @file/erased", "GET @list/"} {
		fx.request(ofSnapshot, 200, line)
	}
	fx.request(ofSnapshot, 404, "PROPFIND .snapshots")
	fx.request(ofSnapshot, 403, "GET @trash/")
}

func TestRestoreNamesTheWebDAVLoginsThatItPauses(t *testing.T) {
	fx := startClearedFolder(t)
	bob := fx.runServe(t, "user add bob d --account nobody")
	fx.runServe(t, "user add nobody d") // personal, and so bound to no folder
	harness.Shell(t, fx.peer.Mount, "mkdir d2")
	fx.runServe(t, "user add eve d2 --account nobody")
	config := t.TempDir()
	harness.Shell(t, fx.peer.Mount, `rmdir d2; mkdir -p "$0/dfs/webdav"; ln -s "$1" "$0/dfs/webdav/server"`,
		config, fx.state)
	run := func(script string) string {
		return harness.Shell(t, fx.peer.Mount, `export XDG_CONFIG_HOME="$1"; exec 2>&1; `+script,
			harness.Program("dfsctl"), config)
	}
	takeSnapshot(t, fx.peer, ".", "all")

	const remove = `at=$(date -u +%FT%T.%NZ); rm -r d; `
	for _, script := range []string{
		remove + `$0 snapshot restore d all`,
		remove + `$0 restore d --at $at --yes`,
		remove + `$0 restore d/f --at $at --json`,
		remove + `$0 trash empty . --yes; $0 restore d`,
	} {
		out := run(script + ` || test $? = 6`)
		if strings.Count(out, "is paused") != 1 || !strings.Contains(out, "dfsctl serve user renew bob\n") {
			t.Fatalf("%s printed %q, want a note about bob alone", script, out)
		}
		fx.request(bob, 503, "GET f")

		run("$0 serve user renew bob")
		fx.request(bob, 200, "GET f")
	}

	if out := run(remove + "$0 restore d"); strings.Contains(out, "is paused") {
		t.Errorf("the trash brings back the same folder, but restore printed %q", out)
	}
	fx.request(bob, 200, "GET f")

	out := run("$0 snapshot restore . all")
	if !strings.Contains(out, "renew bob\n") || !strings.Contains(out, "login eve is paused") {
		t.Errorf("a restore of the folder above printed %q, want notes about bob and eve", out)
	}
}

func TestWebDAVLoginIsBoundToItsFolder(t *testing.T) {
	fx := startClearedFolder(t)
	run := func(script string) { harness.Shell(t, fx.peer.Mount, script, harness.Program("dfsctl")) }
	bob := fx.runServe(t, "user add bob d --account nobody")
	personal := fx.runServe(t, "user add nobody d")
	wantPaused := func(login *davServer) {
		t.Helper()
		for _, line := range []string{"PROPFIND .", "GET f", "PUT f", "GET @list/"} {
			fx.request(login, 503, line)
		}
	}

	run("rm -r d")
	wantPaused(bob)
	fx.runUser(t, "list", "bob is paused")
	run("$0 trash restore d")
	fx.request(bob, 200, "GET f")

	run("mv d old; install -d -o 65534 d")
	wantPaused(bob)
	fx.request(personal, 207, "PROPFIND .")
	fx.runUser(t, "list", "bob is paused: another folder")
	fx.runUser(t, "renew --all", "warning: bob now opens another folder; sync clients delete")
	fx.request(bob, 207, "PROPFIND .")

	t.Log("logins from before the update")
	run("mkdir gone")
	late := fx.runServe(t, "user add late gone --account nobody")
	fx.kill()
	run("rmdir gone")
	harness.Shell(t, fx.state, `sed -i 's/"folder":/"unknown":/' access.json`)
	fx.davServer = startWebDAV(t, fx.peer.Mount, fx.state)
	bob.url = fx.url
	late.url = fx.url
	waitUntil(t, "older logins are bound", func() bool {
		text, _ := os.ReadFile(filepath.Join(fx.state, "access.json"))
		return bytes.Contains(text, []byte(`"folder":`))
	})

	fx.request(bob, 207, "PROPFIND .")
	run("rmdir d; mkdir d gone")
	wantPaused(bob)
	wantPaused(late)
	fx.runUser(t, "list", "late is paused: its folder was missing")
	fx.runUser(t, "renew late", "renewed")
	fx.request(late, 207, "PROPFIND .")
}
