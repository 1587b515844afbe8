package integration

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/integration/harness"
)

func TestClientsWorkOnlyWithDaemonsFromTheLastReleaseOn(t *testing.T) {
	harness.Parallel(t)
	harness.EachRelease(t, func(t *testing.T, release *harness.Release) {
		p := harness.Start(t, 1, harness.Options{ProgramsDir: release.Programs(t)}).Peer(1)
		p.ProgramsDir = ""
		local := filepath.Join(t.TempDir(), "letter")
		must(t, os.WriteFile(local, []byte("text"), 0o644))

		for _, args := range [][]string{
			{"status"}, {"kv", "set", "key", "value"}, {"run", "--", "true"}, {"stat", p.Mount}, {"stat", "/"},
			{"file", "put", local, p.Path("letter")},
		} {
			if release.Level >= level.Floor {
				ctlOK(t, p, args...)
			} else if out, code := p.Ctl(args...); code == 0 || !namesVersionsAndSteps(out) {
				t.Errorf("dfsctl %v: exit code %d, want a refusal with the steps:\n%s", args, code, out)
			}
		}

		// Beside the last release, the sidecar gets as far as the lock of the one that runs.
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		out, _ := exec.CommandContext(ctx, harness.Program("dfsplane"), "--data", p.Data).CombinedOutput()
		if namesVersionsAndSteps(string(out)) != (release.Level < level.Floor) {
			t.Errorf("dfsplane says: %s", out)
		}
	})
}

// The public socket of an old daemon refuses an unknown question for lack of rights.
func TestOtherUsersLearnThatVersionsDiffer(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	earlier := harness.Releases[len(harness.Releases)-2]
	p := harness.Start(t, 1, harness.Options{ProgramsDir: earlier.Programs(t)}).Peer(1)

	shellUser{t: t, programs: programs, peer: p, id: nobody}.run("dfsctl status", 1, "the versions differ")
}

func TestSyncedFolderPausesWhileVersionsDiffer(t *testing.T) {
	harness.Parallel(t)
	harness.NeedFUSE(t)
	earlier := harness.Releases[len(harness.Releases)-2].Programs(t)
	p := harness.Start(t, 1, harness.Options{ProgramsDir: earlier}).Peer(1)

	const script = `export HOME=$PWD XDG_STATE_HOME= XDG_RUNTIME_DIR=
		mkdir local "$2/folder"
		"$0/dfsctl" sync add local "$2/folder" --no-service >/dev/null
		echo text >local/letter
		"$1" sync run >/dev/null 2>&1 &
		until "$1" sync list 2>&1 | grep -A2 "versions differ" || [ -e "$2/folder/letter" ]; do sleep 0.2; done
		kill $!
		wait`
	out := harness.Shell(t, t.TempDir(), script, earlier, harness.Program("dfsctl"), p.Mount)

	if !namesVersionsAndSteps(out) {
		t.Errorf("want a pause with the steps:\n%s", out)
	}
}

func namesVersionsAndSteps(out string) bool {
	return strings.Contains(out, "the versions differ") && strings.Contains(out, "stop all peers")
}

func TestCommandsNameTheCauseBelowTheFloor(t *testing.T) {
	harness.Parallel(t)
	earlier := harness.Releases[len(harness.Releases)-2]
	p := harness.Start(t, 2, harness.Options{ProgramsDir: earlier.Programs(t)}).Peer(2)
	local := filepath.Join(t.TempDir(), "letter")
	must(t, os.WriteFile(local, []byte("text"), 0o644))

	const cause = "waits until all running peers are updated"
	p.StopForUpdate()
	p.Up()
	waitUntil(t, "the peer waits", func() bool {
		out, _ := p.Ctl("status")
		return strings.Contains(out, cause)
	})

	for _, args := range [][]string{
		{"file", "put", local, "/letter"},
		{"file", "list", p.Mount},
		{"rebalance", "start"},
		{"scrub", "start"},
	} {
		if out, code := p.Ctl(args...); code != 1 || !strings.Contains(out, cause) {
			t.Errorf("dfsctl %v: exit code %d, want 1 and the cause:\n%s", args, code, out)
		}
	}
}
