package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/integration/harness"
)

func TestLayoutSetSwitchesWriteBackOnAndOff(t *testing.T) {
	harness.Parallel(t)
	python := harness.NeedProgram(t, "/usr/bin/python3", "python3")
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{Args: []string{"--plane", "off"}}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -o 3000 ann ann/a ann/a/b; install -d -o 3001 ann/bob`)
	checkDefault := func(dirs ...string) {
		t.Helper()
		for _, dir := range dirs {
			if out, code := p.Ctl("layout", "get", p.Path(dir)); code != 0 || strings.Contains(out, "commit=") {
				t.Errorf("%s does not have the default: %s", dir, out)
			}
		}
	}

	ann.run("dfsctl layout plan ann commit=writeback", 0, "commit=writeback")
	ann.run("dfsctl layout set . commit=writeback", 4, "not yours")
	ann.run("dfsctl layout set ann commit=writeback,commit=close", 2, "once")
	checkDefault("ann")

	out := ann.run("dfsctl layout set ann Commit=Write-Back", 0, "last second")
	for _, want := range []string{"O_EXCL", "layout set ann commit=auto"} {
		if !strings.Contains(out, want) {
			t.Errorf("want %q in\n%s", want, out)
		}
	}
	ann.run("dfsctl layout get ann/a/b --json", 0, `"commit":"writeback"`)
	checkDefault("ann/bob", ".")

	ann.run(python+` -c 'import os; os.setxattr("ann", "user.dfs.layout", b"commit=auto")'`, 1, "Invalid argument")
	ann.run("dfsctl layout set ann/a commit=close", 0, "commit=close")
	checkDefault("ann/a/b")
	ann.run("dfsctl layout set ann/a commit=auto", 0, "")
	checkDefault("ann/a", "ann/a/b")
	ann.run("dfsctl layout set ann/a commit=close; dfsctl layout set ann/a commit=writeback,unit=64K", 0, "")
	ann.run("dfsctl layout get ann/a", 0, "unit=64K,commit=writeback")

	ann.run("dfsctl layout set ann commit=auto; dfsctl layout set ann/a commit=auto", 0, "")
	checkDefault("ann", "ann/a", "ann/a/b")

	ann.run("dfsctl layout set ann commit=writeback", 0, "commit=writeback")
	checkDefault("ann/a", "ann/a/b")
}

// git syncs neither loose objects nor branches by default, so only the order of its changes protects it. The repository
// belongs to the other peer at first, so the writer's mount has only some of its directories.
func TestGitSurvivesPowerCutsInWriteBackTree(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "git", "git")
	c, loopDisk := startPeersOnOneDisk(t, "")
	const git = "git -c user.name=Ann -c user.email=ann@example.org -c gc.auto=0 -c maintenance.auto=false"
	harness.Shell(t, c.Peer(1).Mount, `git init -q --template= repo; cd repo; `+git+` commit -q --allow-empty -m first`)
	mustCtl(t, c.Peer(1), "layout", "set", c.Peer(1).Path("repo"), "commit=writeback")

	for cut := range harness.SizeByTier(2, 30) {
		progress := filepath.Join(t.TempDir(), "progress")
		commits := exec.Command("sh", "-ec", fmt.Sprintf(`cd "$0"; find .git -name '*.lock' -delete
			for i in $(seq 100000); do
				for file in a b c; do head -c $((i * i * 97 %% 50000 + 9)) /dev/urandom >$file; done
				git add a b c; %s commit -qm $i; echo >>"$1"
			done`, git), c.Peer(2).Path("repo"), progress)
		commits.Stderr = t.Output()
		commits.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		must(t, commits.Start())
		waitUntil(t, "git has made some commits", func() bool {
			lines, _ := os.ReadFile(progress)
			return len(lines) >= 8+cut%7
		})

		loopDisk.CutPower(t)
		must(t, syscall.Kill(-commits.Process.Pid, syscall.SIGKILL))
		c.KillAll()
		_ = commits.Wait() // it was killed
		loopDisk.Replug(t)
		c.RestartAll()

		harness.Shell(t, c.Peer(1).Path("repo"), `git fsck --full --strict --no-dangling; git log --stat >/dev/null`)
	}
}
