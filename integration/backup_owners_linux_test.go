package integration

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/integration/harness"
	"dfs/net/testenv"
)

// On the new drive two people have each other's numbers, so a second translation would undo the first.
func TestRestoreTranslatesOwnersOnce(t *testing.T) {
	testenv.Need(t, testenv.OtherUsers)
	harness.NeedProgram(t, "restic", "restic")
	harness.NeedProgram(t, "setfacl", "acl")
	harness.Parallel(t)
	startPeerWithPeople := func(names ...string) *harness.Peer {
		p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
		for i, name := range names {
			must(t, p.Admin.RememberPeople(t.Context(), []admin.Person{
				{Kind: people.User, Name: name, Number: uint32(4001 + i)},
				{Kind: people.Group, Name: name, Number: uint32(5001 + i)},
			}))
		}
		return p
	}

	repository := t.TempDir() + "/backup"
	runScript := func(p *harness.Peer, script string) string {
		t.Helper()
		out, stderr, code := runWithEnv(t, []string{backupPassword}, "sh", "-ec",
			`cd "$1"; ctl=$0 repository=$2; `+script, harness.Program("dfsctl"), p.Mount, repository)
		if code != 0 {
			t.Fatalf("%s: exit code %d\n%s%s", script, code, out, stderr)
		}
		return out
	}
	const describeScript = `stat -c '%n %a %u %g %h %y' . d d/* s; getfacl -n . d d/file d/pipe d/empty
		$ctl shared list --json | grep -o '"gid":[0-9]*'`

	oldPeer := startPeerWithPeople("first", "second", "gone")
	p := startPeerWithPeople("second", "first", "third", "fourth")
	before := runScript(oldPeer,
		`mkdir d s; echo text >d/file; ln d/file d/hard; ln -s file d/soft; mkfifo d/pipe; : >d/empty
		chown -hR 4001:5002 .; chown 4003:5009 d/empty; chmod 6750 d/file; $ctl shared add s --group 5001 >&2
		setfacl -m u:4002:r,g:5001:r d/file; setfacl -m u:4004:r d/empty; setfacl -m u:4002:x,d:u:4001:rx . d
		$ctl backup run . --to $repository >&2; `+describeScript)

	newIDs := map[string]string{
		"4001": "4002",
		"4002": "4001",
		"5001": "5002",
		"5002": "5001",
		"4003": "20000",
		"4004": "20010",
	}
	var pairs []string
	for from, to := range newIDs {
		pairs = append(pairs, " "+from, " "+to, ":"+from, ":"+to)
	}
	want := strings.NewReplacer(pairs...).Replace(before)
	const restoreScript = `$ctl backup restore new --from $repository --json >result; cd new; ` + describeScript
	if got := runScript(p, restoreScript); got != want {
		t.Fatalf("got\n%s\nwant\n%s", got, want)
	}

	// This is the state after a kill just before the mark is removed.
	runScript(p, `$ctl shared remove new/s; setfacl -bk new; chown 0 new; chmod 700 new
		touch -d '1 minute' new/RESTORE-INCOMPLETE-$(grep -oP '"restic_snapshot":"\K.{8}' result).txt`)
	if got := runScript(p, restoreScript); got != want {
		t.Fatalf("resumed: got\n%s\nwant\n%s", got, want)
	}

	// Without names, the numbers stay.
	out := runScript(p, `export RESTIC_REPOSITORY=$repository
		restic forget $(restic snapshots --tag dfs-settings --json | grep -oP '"short_id":"\K\w+')
		$ctl backup restore plain --from $repository 2>&1; test $(stat -c %u plain/d) = 4001`)
	if !strings.Contains(out, "plain/d  no account yet (4001)") {
		t.Errorf("it does not show who gets the top folders:\n%s", out)
	}

	// The names of another run may be wrong for these files.
	runScript(oldPeer, `$ctl backup run . --to $repository`)
	out = runScript(p, `$ctl backup restore near --from $repository \
		--snapshot $(grep -oP '"restic_snapshot":"\K.{8}' result) 2>&1`)
	if !strings.Contains(out, "near/d  no account yet (4002)") {
		t.Errorf("with the names of another run, it does not show who gets the top folders:\n%s", out)
	}
}
