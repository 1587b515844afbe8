package handover

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
	"dfs/net/testenv"
)

// claimerScript is a worker that claims jobs by renaming or linking them.
const claimerScript = `
CREATE = {"file": os.mknod, "dir": os.mkdir, "symlink": lambda name: os.symlink("target", name)}

def attempt(call, *args):
    try:
        call(*args)
        return "won"
    except OSError as e:
        return errno.errorcode[e.errno]

def lock_by_rename(name, tries):
    """Returns all results. If two workers have the lock at once, one of them cannot create the mark."""
    seen = set()
    for _ in range(tries):
        result = attempt(os.rename, name + "-free", name + "-held")
        if result == "won":
            seen |= {attempt(os.mkdir, "mark"), attempt(os.rmdir, "mark")}
            seen.add(attempt(os.rename, name + "-held", name + "-free"))
        elif result != "ENOENT":
            seen.add(result)
    return " ".join(sorted(seen))

def lock_by_link(tries):
    """Returns all results but EEXIST."""
    seen = set()
    for _ in range(tries):
        result = attempt(os.link, "job", "lock")
        if result == "won":
            result = attempt(os.unlink, "lock")
        seen.add(result)
    return " ".join(sorted(seen - {"EEXIST"}))
`

var jobKinds = []string{"file", "dir", "symlink"}

// claimers are workers in one directory, which each may reach through another mount.
type claimers struct {
	t       *testing.T
	workers []*harness.Python
}

// newClaimers starts a worker for each path. No daemon can see their system calls without CAP_SYS_PTRACE.
func newClaimers(t *testing.T, dirs ...string) claimers {
	c := claimers{t: t}
	for _, dir := range dirs {
		worker := newPythonPool(t).take()
		worker.Must(t, claimerScript)
		worker.Must(t, fmt.Sprintf(`call("prctl", %d, 0); os.chdir(%q)`, unix.PR_SET_DUMPABLE, dir))
		t.Cleanup(worker.Kill)
		c.workers = append(c.workers, worker)
	}
	return c
}

// runAll runs a statement in all workers at once, and returns the sorted results.
func (c claimers) runAll(format string, args ...any) []string {
	results := make([]string, len(c.workers))
	forEachParallel(c.workers, len(c.workers), func(i int, worker *harness.Python) {
		var err error
		if results[i], err = worker.Run(fmt.Sprintf(format, args...)); err != nil {
			results[i] = err.Error()
		}
	})
	slices.Sort(results)
	return results
}

// wantOnlyWins checks that some worker has got the lock, and that none has got an error. A worker may lose every try.
func (c claimers) wantOnlyWins(subject string, results []string) {
	c.t.Helper()
	if got := slices.Compact(strings.Fields(strings.Join(results, " "))); !slices.Equal(got, []string{"won"}) {
		c.t.Errorf("%s: the workers got %q, want at least one win and no errors", subject, results)
	}
}

// wantEachToWinAlone checks that the lock is free, and that each worker gets it at the first try.
func (c claimers) wantEachToWinAlone(try string) {
	c.t.Helper()
	for _, worker := range c.workers {
		worker.Want(c.t, try, "won")
	}
}

// startWithoutPtrace starts a cluster whose daemons may not inspect other processes, like those of a user under Yama.
func startWithoutPtrace(t *testing.T, peers int) *harness.Cluster {
	if os.Geteuid() == 0 {
		runtime.LockOSThread() // for good: the daemons inherit the capabilities of this thread
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_SYS_PTRACE, 0, 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	return harness.Start(t, peers, harness.Options{})
}

// onExt4AndDrives runs a workload with perMount workers on each of three mounts, and with as many on ext4.
func onExt4AndDrives(t *testing.T, perMount int, workload func(claimers)) {
	testenv.NeedAll(t, "it builds the programs, and starts clusters")
	ext4 := newExt4Checker(t).ext4
	runOn := func(t *testing.T, c *harness.Cluster) {
		mounts := []string{c.Peer(1).Mount, c.Peer(2).Mount, c.Peer(3).Mount}
		workload(newClaimers(t, slices.Repeat(mounts, perMount)...))
	}

	t.Run("ext4", func(t *testing.T) { workload(newClaimers(t, slices.Repeat([]string{ext4}, 3*perMount)...)) })
	t.Run("drive", func(t *testing.T) { runOn(t, harness.Start(t, 3, harness.Options{})) })
	t.Run("drive without ptrace", func(t *testing.T) { runOn(t, startWithoutPtrace(t, 3)) })
}

func TestOneRenameHasOneWinner(t *testing.T) {
	onExt4AndDrives(t, 1, func(c claimers) {
		for _, kind := range jobKinds {
			for i := range testenv.ByTier(100, 100, 1000) {
				job := fmt.Sprint(kind, i)
				c.workers[i%3].Must(c.t, fmt.Sprintf(`CREATE[%q](%q)`, kind, job))

				got := c.runAll(`attempt(os.rename, %q, %q)`, job, job+"-taken")

				if want := []string{"ENOENT", "ENOENT", "won"}; !slices.Equal(got, want) {
					c.t.Errorf("%s: got %v, want %v", job, got, want)
				}
			}
		}
	})
}

func TestLockByRenameHasOneHolder(t *testing.T) {
	onExt4AndDrives(t, 1, func(c claimers) {
		for _, kind := range jobKinds {
			c.workers[0].Must(c.t, fmt.Sprintf(`CREATE[%q]("%[1]s-free")`, kind))

			results := c.runAll(`lock_by_rename(%q, %d)`, kind, testenv.ByTier(300, 300, 10_000))

			c.wantOnlyWins(kind, results)
			c.wantEachToWinAlone(fmt.Sprintf(`lock_by_rename(%q, 1)`, kind))
		}
	})
}

func TestLockByLinkAlwaysFindsItsFile(t *testing.T) {
	onExt4AndDrives(t, 3, func(c claimers) {
		c.workers[0].Must(c.t, `os.mknod("job")`)

		results := c.runAll(`lock_by_link(%d)`, testenv.ByTier(500, 500, 5000))

		c.wantOnlyWins("link", results)
		c.wantEachToWinAlone(`lock_by_link(1)`)
	})
}

// The loser's kernel has cached the old name, and its daemon reads the look-up of the new name after the other rename.
func TestRenameOnAStalledMountLoses(t *testing.T) {
	testenv.NeedAll(t, "it builds the programs, and stalls a daemon")
	newExt4Checker(t)
	cluster := startWithoutPtrace(t, 2)
	stalledPeer := cluster.Peer(2)
	c := newClaimers(t, cluster.Peer(1).Mount, stalledPeer.Mount)
	winner, loser := c.workers[0], c.workers[1]

	for _, kind := range jobKinds {
		winner.Must(t, fmt.Sprintf(`CREATE[%q](%[1]q)`, kind))
		loser.Must(t, fmt.Sprintf(`os.lstat(%q); os.lstat(".")`, kind))
		rename := fmt.Sprintf(`attempt(os.rename, %q, "%[1]s-taken")`, kind)

		stalledPeer.FreezeDaemon()
		result := make(chan string, 1)
		go func() {
			value, err := loser.Run(rename)
			result <- fmt.Sprint(value, " ", err)
		}()
		winner.Want(t, rename, "won")
		stalledPeer.Thaw()

		if got := <-result; got != "ENOENT <nil>" {
			t.Errorf("%s: the second rename got %q, want ENOENT", kind, got)
		}
	}
}
