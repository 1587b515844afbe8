package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

// labAccounts has Ann and Bob in the group lab, by a further and by the primary group. Only Ann is in the choir. Carl
// has an account, but is not in the group.
var labAccounts = &harness.Accounts{
	Passwd: "ann:x:3000:3000::/usr/share:/bin/sh\nbob:x:3001:4000::/:/bin/sh\ncarl:x:3002:3002::/:/bin/sh",
	Group:  "lab:x:4000:ann,root,nobody\nchoir:x:4001:ann",
}

// labUser runs shell commands on a machine of a cluster with labAccounts. Its processes are in the group lab.
type labUser struct {
	t        *testing.T
	programs string
	peer     *harness.Peer
	uid      int
}

// run runs a script in the directory "work" of the drive, and checks its exit code and a part of its output.
func (u labUser) run(script string, code int, want string) string {
	u.t.Helper()
	out, got := u.try(script)
	if got != code || !strings.Contains(out, want) {
		u.t.Errorf("UID %d on %s: %s: exit code %d, want %d and %q:\n%s", u.uid, u.peer.Name(), script, got, code, want,
			out)
	}
	return strings.TrimSpace(out)
}

func (u labUser) try(script string) (out string, code int) {
	id := fmt.Sprint(u.uid)
	args := slices.Concat(u.peer.EnterArgs(), []string{"setpriv", "--reuid", id, "--regid", id, "--groups", "4000",
		"timeout", "120", "sh", "-ec", `cd "$0"; ` + script, u.peer.Path("work")})
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = []string{"HOME=/nonexistent", "PATH=" + u.programs + ":/usr/bin:/bin"}
	text, _ := cmd.CombinedOutput()
	return string(text), cmd.ProcessState.ExitCode()
}

// await repeats a script until its output contains want.
func (u labUser) await(script, want string) {
	u.t.Helper()
	eventually(u.t, script, func() error {
		if out, _ := u.try(script); !strings.Contains(out, want) {
			return fmt.Errorf("want %q:\n%s", want, out)
		}
		return nil
	})
}

func (u labUser) as(uid int) labUser {
	u.uid = uid
	return u
}

// startLab starts an admin peer and workstations with the role user, and returns Ann on each of them.
func startLab(t *testing.T, desks int) (anns []labUser) {
	programs := installForAllUsers(t)
	c := harness.Start(t, 1+desks, harness.Options{Accounts: labAccounts, Args: []string{"--task-group", "lab"}})
	enter := c.Peer(1).EnterArgs()
	harness.Shell(t, "/", strings.Join(enter, " ")+` install -d -m 777 "$0"`, c.Peer(1).Path("work"))

	for i, p := range c.Peers() {
		if i > 0 {
			anns[0].as(0).run("dfsctl peer role "+p.Name()+" user", 0, "")
		}
		anns = append(anns, labUser{t, programs, p, 3000})
		anns[i].await("dfsctl task list", "0 tasks")
	}
	return anns
}

// showMode is a command for Ann's tasks. Only outside the sandbox does it have the home of her account.
const showMode = `sh -c 'test "$HOME" = /usr/share && echo outside || echo inside'`

const outside = "dfsctl run --no-sandbox "

func TestMachineAdmitsOnlyTrustedPeersAndItsOwnGroup(t *testing.T) {
	anns := startLab(t, 2)
	server := anns[0]
	desk := anns[1]
	stranger := anns[2]

	// Nothing runs outside until the machine's admin allows it.
	server.run(outside+"-- true", 125, "dfsd config set task-sandbox optional")
	desk.run(outside+"-- true", 125, "dfsd config set task-sandbox optional task-trust peer-2,")
	desk.run("dfsctl run --env DFS_TASK_NO_SANDBOX=1 -- "+showMode, 0, "inside")
	waiting := strings.Fields(desk.run(outside+"--detach -- "+showMode, 0, "fits no member"))[0]
	desk.run("dfsctl task why "+waiting, 0, "peer-1: it requires the sandbox")

	wantConfig(t, server.peer, 0, "", "set", "--wait", "task-sandbox", "optional")
	desk.await("dfsctl task why "+waiting, "peer-1: it does not trust peer-2: dfsd config set task-trust peer-2,")
	server.run(outside+"-- "+showMode, 0, "outside")
	wantConfig(t, server.peer, 0, "", "set", "--wait", "task-trust", "peer-2")
	desk.run("dfsctl task wait "+waiting+"; dfsctl task logs "+waiting, 0, "outside")
	desk.run("dfsctl task info "+waiting+" | tr -s ' \t' ' '", 0, "sandbox none")
	stranger.run(outside+"-- true", 125, "task-trust peer-2,peer-3,")

	// The account of the executing machine counts, whatever groups the submitter has.
	desk.run(outside+"-- sh -c 'echo $(id -Gn) $DFS_PEER'", 0, "lab choir peer-1")
	desk.as(3001).run(outside+"-- id -un", 0, "bob")
	desk.as(3002).run(outside+"-- true", 125, "does not admit UID 3002")
	desk.as(3003).run(outside+"-- true", 125, "does not admit UID 3003")
	desk.as(65534).run(outside+"-- true", 125, "root and of nobody")
	server.as(0).run(outside+"--detach -- true", 125, "root and of nobody")
	desk.run(outside+"--env DFS_TASK_AS=3001:4000 -- id -un", 0, "ann")

	desk.run("echo 'print(1)' >a.star; "+outside+"a.star", 125, "Starlark")
	desk.run(`printf '\0asm\1\0\0\0' >a.wasm; `+outside+"a.wasm", 125, "WebAssembly")
	desk.run(outside+"--cached -- true", 125, "--cached")
	desk.run(outside+"--sandbox -- true", 125, "--sandbox")
	desk.run(`echo '{"command": ["printenv", "HOME"], "no-sandbox": true}' | dfsctl task batch --wait -`, 0, "/share")

	server.run(outside+"--confidential -- "+showMode, 0, "outside")
	desk.run(outside+"--confidential -- true", 125, "peer-2: it requires the sandbox")
	server.as(3002).run("dfsctl task wait $("+outside+"--detach --confidential -- true 2>/dev/null)", 126, "UID 3002")

	checkRetriesNeedTrust(server, desk, stranger)
	checkMovesNeedAdmission(server, desk)
	checkInputNeedsTrust(t, desk, stranger)
	checkChildrenInheritTheMode(t, server, desk)

	scratch := desk.programs // every user can reach it, and only root can write to it
	wantConfig(t, server.peer, 0, "", "set", "--wait", "task-scratch", scratch)
	server.run(outside+"-- printenv TMPDIR", 0, scratch+"/")

	desk.peer.Terminate()
	desk.peer.Mount += "-elsewhere"
	desk.peer.Up("--mount", desk.peer.Mount)
	desk.peer.WaitReady()
	desk.await(outside+"-- true", "peer-1: it does not mount the drive at "+desk.peer.Mount)
}

func checkRetriesNeedTrust(server, desk, stranger labUser) {
	// After a change of settings, the server takes no tasks for a moment, and others learn of its return by gossip.
	foreign := stranger.run(outside+"--detach -- true 2>/dev/null", 0, "")
	stranger.await("dfsctl task why "+foreign, "does not trust peer-3")

	id := desk.run(outside+"--detach -- sh -c 'echo >>attempts; exit 3'", 0, "")
	desk.run("dfsctl task wait "+id, 3, "")
	stranger.run("dfsctl task retry "+id, 0, "does not trust peer-3")
	stranger.run("dfsctl task why "+id, 0, "does not trust peer-3")
	desk.run("dfsctl task cancel "+id+"; dfsctl task retry "+id+"; dfsctl task wait "+id, 3, "")
	desk.run("wc -l <attempts", 0, "2")

	server.as(0).run("dfsctl task cancel "+foreign+"; dfsctl task retry "+foreign+"; dfsctl task why "+foreign, 0,
		"does not trust peer-3")
}

func checkMovesNeedAdmission(server, desk labUser) {
	id := desk.run(outside+"--detach -- sleep 600", 0, "")
	desk.await("dfsctl task info "+id, "running")
	server.as(0).run("dfsctl task move "+id+" peer-2", 4, "peer-2: it requires the sandbox")
	desk.run("dfsctl task info "+id+"; dfsctl task cancel "+id, 0, "running")
}

func checkInputNeedsTrust(t *testing.T, desk, stranger labUser) {
	desk.run("mkfifo /tmp/in$$; "+outside+`-i -- sh -c 'echo ${DFS_TASK%.*} >id; head -1 >got' \
		<>/tmp/in$$ >/dev/null 2>&1 & until test -s id; do sleep 0.1; done; rm /tmp/in$$`, 0, "")
	ask := control.FeedAsk{ID: desk.run("cat id", 0, "")}
	ask.Data = []byte("foreign\n")
	err := control.NewClient(stranger.peer.Data).Ask(t.Context(), "task/feed", ask, nil)
	if err == nil || !strings.Contains(err.Error(), "does not trust this peer") {
		t.Errorf("the input of an untrusted peer: %v", err)
	}

	ask.Data = []byte("trusted\n")
	if err := control.NewClient(desk.peer.Data).Ask(t.Context(), "task/feed", ask, nil); err != nil {
		t.Error(err)
	}
	desk.run("dfsctl task wait "+ask.ID+"; cat got", 0, "trusted")
}

func checkChildrenInheritTheMode(t *testing.T, server, desk labUser) {
	desk.run(`printf 'def main():\n  return spawn("#!/bin/sh\\nid -Gn; echo $HOME")\n' >parent.py`, 0, "")
	childOf := func(flags string) string {
		return "id=$(dfsctl run --function main " + flags + ` parent.py | tr -d '"'); dfsctl task wait $id >/dev/null
			dfsctl task info --json $id | tr -d ' '`
	}
	desk.run(childOf("--no-sandbox"), 0, `"no_sandbox":true`)
	if out := desk.run(childOf("--peer peer-1"), 0, `"done"`); strings.Contains(out, "no_sandbox") {
		t.Errorf("the child of a task in the sandbox has left it: %s", out)
	}

	server.run(`cp "$(command -v dfsctl)" .; dfsctl run --peer peer-1 -- \
		./dfsctl --data `+server.peer.Data+" run --no-sandbox -- true", 125, "a task cannot reach the control plane")
}

func TestSlurmScriptLeavesTheSandboxIfThatCostsNoMachine(t *testing.T) {
	anns := startLab(t, 1)
	server, desk := anns[0], anns[1]
	const note = "job.sh runs outside the sandbox"
	writeScript := func(options string) {
		desk.run(`printf '%s\n' '#!/bin/sh' '#SBATCH -o job.out `+options+`' \
			'echo "home=$HOME java=$JAVA_HOME lc=$LC_TIME secret=$SECRET."' >job.sh`, 0, "")
	}
	wantRun := func(flags string, hasNote bool, want string) {
		t.Helper()
		out := desk.run("JAVA_HOME=/j LC_TIME=C SECRET=s dfsctl run "+flags+" job.sh; cat job.out", 0, want)
		if strings.Contains(out, note) != hasNote {
			t.Errorf("with the flags %q, want a note: %v:\n%s", flags, hasNote, out)
		}
	}
	const wantInside, wantOutside = "java= lc= secret=.", "home=/usr/share java=/j lc=C secret=."

	writeScript("")
	wantRun("", false, wantInside)
	wantConfig(t, server.peer, 0, "", "set", "--wait", "task-sandbox", "optional", "task-trust", "all")
	desk.await("dfsctl run --no-sandbox -- echo admitted", "admitted\n")
	wantRun("", false, wantInside) // the workstation could run it
	wantRun("--peer peer-1", true, wantOutside)
	wantRun("--no-sandbox", false, wantOutside)

	wantConfig(t, desk.peer, 0, "", "set", "task-cpus", "0")
	desk.await("dfsctl run job.sh", note)
	wantRun("--sandbox", false, wantInside)
	wantRun("--no-sandbox=false", false, wantInside)
	desk.run(`echo '{"file": "job.sh", "no-sandbox": false}' | JAVA_HOME=/j dfsctl task batch --wait -; cat job.out`, 0,
		wantInside)
	desk.run("dfsctl run --confidential -- true", 125, "need the role admin")
	wantRun("--env JAVA_HOME=/k", true, "java=/k lc=C")
	desk.run("dfsctl run -- "+showMode, 0, "inside")
	writeScript("--export=SECRET")
	wantRun("", true, "home=/usr/share java= lc= secret=s.")
	writeScript("--export=ALL,SECRET")
	wantRun("", true, "java=/j lc=C secret=s.")

	// The records of a machine count while it is away.
	desk.peer.Terminate()
	server.run("dfsctl run job.sh", 0, note)
}

func TestTrustingOwnTasksPermitsOnlyAnExplicitNoSandbox(t *testing.T) {
	harness.NeedFUSE(t)
	dir := t.TempDir()
	marker := filepath.Join(dir, "outside")
	if err := os.WriteFile(marker, []byte("seen\n"), 0o644); err != nil {
		t.Fatal(err)
	}

	out := harness.Shell(t, dir, `export PATH="$0:$PATH" DFS_DATA=$PWD/run/1/data marker=$1
		dfsd dev --peers 1 --trust-own-tasks --dir run >log 2>&1 & trap "kill $!; wait" EXIT
		timeout 120 sh -c 'until dfsctl wait ready && dfsctl kv set a b; do sleep 0.2; done' >/dev/null 2>&1
		(cd run/1/mnt
		printf '#!/bin/sh\n#SBATCH -o job.out\ncat %s || echo hidden\n' $marker >job.sh
		dfsctl run --no-sandbox -- cat $marker
		echo typed | dfsctl run --no-sandbox -i -- cat
		dfsctl run job.sh >/dev/null 2>&1; tail -1 job.out)`, harness.Program(""), marker)

	if want := "seen\ntyped\nhidden\n"; out != want {
		t.Errorf("got %q, want %q", out, want)
	}
}
