package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// lockingJobScript defines the functions of a Python program that locks files and runs commands without its
// descriptors.
const lockingJobScript = `import subprocess, threading
def lock(name): f = os.open(name, os.O_RDWR|os.O_CREAT); fcntl.flock(f, fcntl.LOCK_EX); return f
def put(f): os.pwrite(f, b"mine", 0); os.fsync(f)
run = lambda line: subprocess.call(line, shell=True) == 0`

func startLockingJob(t *testing.T, dir string, wrapper ...string) *harness.Python {
	py := harness.NewPython(t, wrapper...)
	py.Must(t, fmt.Sprintf("os.chdir(%q)\n%s", dir, lockingJobScript))
	return py
}

// takeLockDuringSleep lets the server take the lock job/lock, and write job/out under it.
func takeLockDuringSleep(t *testing.T, server, laptop *harness.Peer) {
	laptop.Freeze()
	harness.Shell(t, server.Mount, `flock job/lock sh -c 'printf theirs > job/out'`)
	laptop.Thaw()
	awaitEventKind(t, laptop, "locks lost")
}

// Programs run on the laptop, and the server takes the lock of one of them.
func TestLostLockHarmsOnlyItsGroup(t *testing.T) {
	server, laptop := startServerAndLaptop(t)
	harness.Shell(t, server.Mount, `mkdir job child mail script`)
	job, neighbour, script := startLockingJob(t, laptop.Mount), startLockingJob(t, laptop.Mount),
		startLockingJob(t, laptop.Mount)
	job.Must(t, `f = lock("job/lock")
child = subprocess.Popen("exec 3> child/log; echo; read x", shell=True, stdin=-1, stdout=-1); child.stdout.readline()`)
	neighbour.Must(t, `f = lock("child/lock")`)
	script.Must(t, `f = os.open("script/lock", os.O_RDWR|os.O_CREAT)
subprocess.check_call(["flock", str(f)], pass_fds=[f])`)

	db := startSQLiteShell(t, laptop.Path("mail", "db"))
	db.wantOutput(t, "pragma journal_mode=wal; create table t(n); insert into t values(1);", "wal")

	script.Must(t, `opener = threading.Thread(target=os.open, args=("script/log", os.O_WRONLY|os.O_CREAT))
opener.start(); opener.join()`)
	db.wantOutput(t, "begin; insert into t values(2);", "")

	takeLockDuringSleep(t, server, laptop)
	db.wantOutput(t, "commit; select sum(n) from t; pragma integrity_check;", "3 ok")
	script.Want(t, `put(f); run("echo good > script/out")`, "True")
	job.Want(t, `run("echo bad > job/out")`, "False")
	job.Want(t, `put(f)`, "EIO")
	neighbour.Want(t, `put(f)`, "EIO")
	harness.Shell(t, server.Mount, `flock child/lock true && ! flock -n script/lock true`)
	events, _ := laptop.Ctl("events")
	if !strings.Contains(events, "/job/lock") || strings.Contains(events, "/script/lock") {
		t.Errorf("the events must name only the lost locks:\n%s", events)
	}
}

func TestFenceCoversChildProcesses(t *testing.T) {
	server, laptop := startServerAndLaptop(t)
	harness.Shell(t, server.Mount, `mkdir job`)
	var container []string
	if os.Geteuid() == 0 {
		container = []string{"unshare", "--pid", "--kill-child"}
	}
	job := startLockingJob(t, laptop.Path("job"), container...)
	job.Must(t, `f = lock("lock")`)
	takeLockDuringSleep(t, server, laptop)

	for range 2 {
		for _, line := range []string{"echo bad > out", "(setsid -w rm out); test ! -e out", "echo bad > lock",
			"flock -s lock rm out", "flock ../other rm out", "flock lock true; echo bad >> out"} {
			job.Want(t, fmt.Sprintf("run(%q)", line), "False")
		}
		for _, line := range []string{"cat out > ../copy", "flock lock cp out anew",
			"exec 9> lock && flock 9 && echo good > anew && rm anew"} {
			job.Want(t, fmt.Sprintf("run(%q)", line), "True")
		}
		harness.Shell(t, laptop.Mount, `echo good > job/stranger`)
		laptop.Reload()
	}
	mustRead(t, server.Path("job", "out"), []byte("theirs"))
	job.Want(t, `os.close(f); run("echo good > out")`, "True")
}
