package integration

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// wantRemovers checks the entries at a path, the newest first. Each is a number of the drive and a peer, as in
// "3000@peer-1".
func wantRemovers(t *testing.T, peer *harness.Peer, path string, want ...string) {
	t.Helper()
	var list admin.TrashList
	peer.CtlJSON(&list, "trash", "list", peer.Path(path))
	var got []string
	for _, e := range list.Entries {
		if e.By != nil && e.By.DriveUID != nil {
			got = append(got, fmt.Sprint(*e.By.DriveUID, "@", e.By.Peer))
		} else {
			got = append(got, e.By.String())
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s shows %q for %s, want %q", peer.Name(), got, path, want)
	}
}

// wantMatch checks that the output of a script matches a pattern.
func (u shellUser) wantMatch(script, pattern string) {
	u.t.Helper()
	if out := u.run(script, 0, ""); !regexp.MustCompile(pattern).MatchString(out) {
		u.t.Errorf("user %d: %s: want %q:\n%s", u.id, script, pattern, out)
	}
}

// Ann is 3000 on the drive and 3001 on the laptop. Bob is 3002, and works on the server.
func TestTrashRecordsRemovingUserAndPeer(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{})
	server := c.Peer(1)
	laptop := c.AddWithFlags("--map-user", "3001=3000")
	ann := shellUser{t: t, programs: programs, peer: laptop, id: 3001, groups: []uint32{sharedGroup}}
	bob := shellUser{t: t, programs: programs, peer: server, id: 3002, groups: []uint32{sharedGroup}}
	reader := shellUser{t: t, programs: programs, peer: server, id: 3003}
	const byAnn, byBob = "3000@peer-2", "3002@peer-1"
	harness.Shell(t, server.Mount, `install -d -m 2775 -g 4000 team; cd team; umask 002; mkdir dir
		for f in removed emptied cut renamed moved root task squashed put posed; do echo old >$f; done; sync *`)

	// Every way into the trash records the remover.
	ann.run("cd team; rm removed; rmdir dir; echo new >emptied; truncate -s 0 cut; echo new >x; mv x renamed", 0, "")
	for _, name := range []string{"removed", "dir", "emptied", "cut", "renamed"} {
		wantRemovers(t, server, "team/"+name, byAnn)
	}
	harness.Shell(t, server.Mount, "rm team/root")
	wantRemovers(t, laptop, "team/root", "0@peer-1")
	ann.run("cd team; mkdir new; cd new; echo 1 >f; sync f; echo 2 >f; sync f; cd ..; rm -r new", 0, "")
	wantRemovers(t, server, "team/new", byAnn, byAnn, byAnn)

	// The daemon may die before it has sent these removals. Its successor then replays them.
	ann.run("cd team; mkdir crash; cd crash; touch a b; cd ..; env rm -r crash", 0, "")
	laptop.Crash()
	wantRemovers(t, laptop, "team/crash", byAnn, byAnn, byAnn)

	// Bob removes the backup of Ann's save.
	ann.run("cd team; mv moved moved1; echo new >moved", 0, "")
	bob.run("rm team/moved1", 0, "")
	bob.wantMatch("dfsctl versions team/moved", `3000 on peer-2 +until`)
	bob.wantMatch("dfsctl trash list team --by 3002", `3002 on peer-1 +\S+/moved1\n`)

	// The lists show the user numbers of each machine.
	ann.wantMatch("dfsctl trash list team --by 3001", `3001 on peer-2 +\S+/removed\n`)
	bob.wantMatch("dfsctl trash list team --by root", `^1 entry.*\n.*\n.* root on peer-1 +\S+/root\n`)
	bob.wantMatch("dfsctl trash list team/new --by 3002", "^no entry from")
	bob.run("dfsctl trash list --by no-such-user", 3, "no-such-user")
	bob.run("dfsctl trash list --by ''", 2, "empty")
	bob.wantMatch("dfsctl versions team/emptied --json", `"by": *\{\s*"uid": *3000,\s*"drive_uid": *3000,\s*"peer"`)
	bob.wantMatch("dfsctl restore team || true", `removed +3000 on peer-2, root on peer-1, and others `)
	bob.wantMatch("dfsctl restore team/removed --dry-run", "removed by: 3000 on peer-2")

	// A reader sees names, but no users, also not through the filter.
	reader.wantMatch("dfsctl trash list team", ` - +\S+/removed\n`)
	reader.wantMatch("dfsctl trash list team --by 3000", "^no entry from.*\nhidden: ")
	reader.run("{ dfsctl trash list team --json; dfsctl restore team; } 2>&1 | grep -c peer-2", 1, "0")

	// Programs that act for a user record that user.
	bob.run("dfsctl restore team/emptied --id $(dfsctl versions team/emptied | awk '/--id/ {print $NF}')", 0, "")
	wantRemovers(t, laptop, "team/emptied", byBob, byAnn)

	state := t.TempDir()
	harness.Shell(t, server.Mount, "install -d -o 65534 dav; echo old | tee dav/a >dav/b; chown 65534 dav/*")
	dav := davFixture{davServer: startWebDAV(t, server.Mount, state), peer: server, state: state}
	login := dav.runServe(t, "user add guest dav --account nobody --history")
	login.wantStatus(http.StatusNoContent, http.MethodDelete, "a", nil)
	login.wantStatus(http.StatusNoContent, http.MethodPut, "b", []byte("new"))
	wantRemovers(t, laptop, "dav", "65534@peer-1", "65534@peer-1")
	for _, route := range []string{"trash/", "saves/b"} {
		if text := login.wantStatus(http.StatusOK, http.MethodGet, ".dfs-page/"+route, nil); !bytes.Contains(text,
			[]byte(`"drive_uid":65534`)) {
			t.Errorf("the page gets for %s: %s", route, text)
		}
	}

	// The server's password and the JSON protocol name no user. A login with the name of the server's account does.
	const byGuest = "unknown user on peer-1"
	harness.Shell(t, server.Mount, "mkdir open; cd open; for f in a b c port; do echo old >$f; done; sync *")
	rootLogin := dav.runServe(t, "user add root open")
	dav.wantStatus(http.StatusNoContent, http.MethodDelete, "open/a", nil)
	rootLogin.wantStatus(http.StatusNoContent, http.MethodDelete, "b", nil)
	dav.runServe(t, "user add granny open --account root").
		wantStatus(http.StatusNoContent, http.MethodPut, "c", []byte("new"))
	wantRemovers(t, laptop, "open", byGuest, "0@peer-1", byGuest)
	var versions admin.TrashList
	server.CtlJSON(&versions, "trash", "list", server.Path("open", "c"))
	dav.wantStatus(http.StatusOK, http.MethodPost, ".dfs-page/save/open/c?id="+versions.Entries[0].ID, nil)
	wantRemovers(t, laptop, "open/c", byGuest, byGuest)
	must(t, ctlClient{server, t}.dialPlane().PutFile(t.Context(), "/open/port", []byte("new")))
	wantRemovers(t, laptop, "open/port", byGuest)

	// An ordinary user cannot pose as a guest.
	bob.run("printf dfs-guest >/proc/$$/comm; : >team/posed", 0, "")
	wantRemovers(t, laptop, "team/posed", byBob)

	submitter := bob
	submitter.caps = []uintptr{unix.CAP_DAC_OVERRIDE} // it reaches the sidecar like a user who runs the peer
	ctlClient{server, t}.dialPlane()
	submitter.run("dfsctl run --peer peer-1 -- rm team/task", 0, "")
	wantRemovers(t, laptop, "team/task", byBob)

	carl := newHomeUser(t, programs, server, "carl", 3004)
	carl.run("mkdir docs; echo 1 >docs/a; echo 1 >docs/b; dfsctl sync add docs $D/carl/docs", 0)
	carl.run("rm docs/a; echo 22 >docs/b; dfsctl sync run --once", 0)
	wantRemovers(t, laptop, "carl/docs/a", "3004@peer-1")
	wantRemovers(t, laptop, "carl/docs/b", "3004@peer-1")

	unmounted := ctlClient{c.AddWithFlags("--no-mount"), t}
	localPath := filepath.Join(state, "put")
	must(t, os.WriteFile(localPath, []byte("new"), 0o644))
	unmounted.wantOutput(0, "", "file", "put", "--force", localPath, "/team/put")
	unmounted.wantOutput(0, "", "file", "remove", "/team/put")
	wantRemovers(t, server, "team/put", "0@peer-3", "0@peer-3")
	must(t, unmounted.dialPlane().PutFile(t.Context(), "/open/port", []byte("newer")))
	wantRemovers(t, server, "open/port", "unknown user on peer-3", byGuest)

	// A squashed root is recorded as nobody.
	harness.Shell(t, server.Mount, "chmod o+w team; install -m 600 /dev/null closed")
	ctlOK(t, server, "peer", "role", laptop.Name(), "user")
	waitUntil(t, "the role applies", func() bool {
		_, err := os.ReadFile(laptop.Path("closed"))
		return err != nil
	})
	must(t, os.Remove(laptop.Path("team", "squashed")))
	wantRemovers(t, server, "team/squashed", "65534@peer-2")

	// The removals of a stolen machine can still be told from the others.
	out := ctlOK(t, server, "peer", "remove", laptop.Name(), "--now", "--force-lost")
	laptop.MarkRemoved()
	_, out, _ = strings.Cut(out, "its removals as on ")
	id, _, _ := strings.Cut(out, "\n")
	wantRemovers(t, server, "team/squashed", "65534@"+id)
}

// The entries of 0.8.0 get no remover by an update.
func TestTrashOfOlderReleaseHasNoRemovers(t *testing.T) {
	harness.Parallel(t)
	c := harness.Start(t, 2, harness.Options{ProgramsDir: harness.ReleaseOf("0.8.0").Programs(t)})
	harness.Shell(t, c.Peer(1).Mount,
		"mkdir d; cd d; for f in a b c x; do echo 1 >$f; done; sync *; rm a; >b; mv x c; sync .")

	c.Update(c.Peers()...)
	must(t, os.Remove(c.Peer(2).Path("d", "c")))

	for _, p := range c.Peers() {
		wantRemovers(t, p, "d", "0@peer-2", "not recorded", "not recorded", "not recorded")
	}
}
