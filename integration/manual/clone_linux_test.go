package manual

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// userProfile is a kind of user and machine.
type userProfile struct {
	uid       int
	fuseMode  string   // the mode of /dev/fuse; "": there is none
	dropFlags []string // flags of setpriv that take rights away

	inContainer bool // see containerFilter
	oldKernel   bool // in the container, some newer calls are missing too
}

const nobodyUID = 65534

// repoClone is a fresh clone after `make build`, in a mount namespace with its own /dev.
type repoClone struct {
	userProfile
	t         *testing.T
	dir       string
	holderPID int // the process that keeps the namespace
}

func newRepoClone(t *testing.T, profile userProfile) *repoClone {
	t.Helper()
	harness.NeedProgram(t, "make", "make")
	harness.NeedFUSE(t)
	testenv.Need(t, testenv.Mounts, testenv.OtherUsers)
	if profile.uid != 0 {
		harness.NeedProgram(t, "fusermount3", "fuse3")
	}

	home := t.TempDir()
	harness.Shell(t, home, `mkdir -p dfs/bin dev && cp "$0"/dfs* dfs/bin && cp "$1/Makefile" dfs &&
		chown -R "$2" . && chmod 755 . ..`, harness.Program(""), repoRoot(t), fmt.Sprint(profile.uid))
	if profile.inContainer {
		harness.NeedProgram(t, "/usr/bin/python3", "python3")
	}

	holder := exec.Command("unshare", "--mount", "sh", "-ec", `
		mount -t tmpfs -o mode=755 none dev
		cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/fd dev
		[ -z "$0" ] || mknod -m "$0" dev/fuse c 10 229
		mount --move dev /dev
		umount --all --lazy --no-canonicalize --types fuse.dfs || true # the copies would keep other tests' mounts alive
		echo && exec cat`, profile.fuseMode)
	holder.Dir = home
	holder.Stderr = t.Output()
	input, err := holder.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if !startLines(t, holder).Scan() {
		t.Fatal("no namespace:", holder.Wait())
	}
	t.Cleanup(func() {
		input.Close()
		holder.Wait()
	})

	c := &repoClone{profile, t, filepath.Join(home, "dfs"), holder.Process.Pid}
	t.Cleanup(c.killBackground)
	return c
}

// killBackground kills the processes that the shells have left in the clone's namespace. Some never end by themselves:
// `dfsctl run` waits until its stopped peer returns.
func (c *repoClone) killBackground() {
	namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", c.holderPID))
	if err != nil {
		c.t.Fatal(err)
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		c.t.Fatal(err)
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == c.holderPID {
			continue
		}
		if processNamespace, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid)); processNamespace == namespace {
			c.t.Logf("killing background process %d", pid)
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// startLines starts cmd, and returns the lines of its output.
func startLines(t *testing.T, cmd *exec.Cmd) *bufio.Scanner {
	t.Helper()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return bufio.NewScanner(out)
}

// shell returns the user's shell for some lines.
func (c *repoClone) shell(ctx context.Context, lines string) *exec.Cmd {
	id := fmt.Sprint(c.uid)
	cmd := exec.CommandContext(ctx, "nsenter", slices.Concat(
		[]string{"--mount", "--target", fmt.Sprint(c.holderPID)},
		[]string{"setpriv", "--reuid", id, "--regid", id, "--clear-groups"}, c.dropFlags, c.containerFilter(),
		[]string{"bash", "-ec", `cd "$0"; ` + lines, c.dir})...)
	cmd.Env = []string{"HOME=" + filepath.Dir(c.dir), "PATH=" + c.dir + "/bin:/usr/bin:/bin", "DFS_NO_BEACON=true"}
	cmd.WaitDelay = time.Second
	return cmd
}

// containerFilter returns a command that runs another under a filter like Docker's: no namespaces, and no mounts.
func (c *repoClone) containerFilter() []string {
	if !c.inContainer {
		return nil
	}
	script, err := os.ReadFile(filepath.Join(repoRoot(c.t), ".ci", "container-filter"))
	if err != nil {
		c.t.Fatal(err)
	}

	command := []string{"/usr/bin/python3", "-c", string(script)} // the user may have no way to the file
	if c.oldKernel {
		command = append(command, "--old-kernel")
	}
	return command
}

// run types lines that must succeed, and returns their output.
func (c *repoClone) run(lines string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*stepTimeout)
	defer cancel()
	out, err := c.shell(ctx, lines).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", lines, err, out)
	}
	return harness.StripWaitNotices(string(out))
}

// makeRun is `make run` with the programs of the tests.
const makeRun = "make -o build run"

// startDev types a line that runs `dfsd dev`, and returns its announcement. stop is Ctrl-C.
func (c *repoClone) startDev(line string) (output string, stop func()) {
	c.t.Helper()
	cmd := c.shell(context.Background(), "exec 2>&1 "+line)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	lines := startLines(c.t, cmd)

	stop = sync.OnceFunc(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
		for lines.Scan() {
			c.t.Log(lines.Text())
		}
		cmd.Wait()
	})
	c.t.Cleanup(stop)

	for lines.Scan() {
		output += lines.Text() + "\n"
		if strings.HasPrefix(lines.Text(), "Ctrl-C") {
			c.t.Log(output)
			return output, stop
		}
	}
	c.t.Fatalf("%s has ended:\n%s", line, output)
	return "", nil
}
