package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"dfs/integration/harness"
)

// secondRuns repeats programs on an unchanged tree, after a short and after a long pause.
func secondRuns(t *trial) {
	m, other := &machine{}, &machine{}
	if t.system == "ext4" {
		m = t.withDisk(harness.HardDisk)
		m.disk.Pace(false)
		m.mount = m.disk.Dir
		other = m
	} else {
		t.start(other, m)
	}

	dirs := scaled(200)
	source := t.TempDir()
	for i := range 20 * dirs {
		dir := filepath.Join(source, fmt.Sprint("d", i/20))
		t.check(os.MkdirAll(dir, 0o755))
		t.check(os.WriteFile(filepath.Join(dir, fmt.Sprintf("m%d.py", i%20)), fmt.Appendln(nil, "n =", i), 0o644))
	}

	t.shell(source, "git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm a && git gc -q")
	t.shell(other.mount, "cp -a "+source+" tree")
	tree := filepath.Join(m.mount, "tree")
	t.shell(tree, "git status && ls -lR") // renews git's index, and ends the delegations
	time.Sleep(time.Minute)               // only older files get long names

	imports := fmt.Sprintf(`python3 -Bc 'for i in range(%d): __import__(f"d{i//20}.m{i%%20}")'`, 2*dirs)
	for _, p := range []struct{ name, script string }{
		{"rsync", "rsync -a --exclude .git . " + source},
		{"ls -lR", "ls -lR"},
		{"Python's imports", imports},
		// These come last, because they leave long names of all files, which would time out amid other rows.
		{"git status", `changes=$(git status --porcelain) && test -z "$changes"`},
		{"stat of each file", "git ls-files -z | xargs -0 stat -c %s"},
	} {
		t.shell(tree, p.script)
		for _, pause := range []time.Duration{time.Second, *window} {
			time.Sleep(pause)
			t.reportRun(m, fmt.Sprintf("%s after %.0f s", p.name, pause.Seconds()), tree, p.script)
		}
	}
}

// reportRun reports the cost of a script. Its processor time includes that of the machine's daemons.
func (t *trial) reportRun(m *machine, name, dir, script string) {
	before := fuseRequests(m)
	daemons := func() float64 { return 0 }
	if t.system != "ext4" {
		daemons = t.startMeter(m, nanoseconds)
	}
	own := t.shell(dir, script)
	t.headline(name+", processor ms", (float64(own)+daemons())/1e6)
	if m.peer != nil {
		t.headline(name+", FUSE requests", fuseRequests(m)-before)
	}
}

// fuseRequests counts the FUSE requests of dfs, without RELEASE and FORGET.
func fuseRequests(m *machine) float64 {
	if m.peer == nil {
		return 0
	}
	return m.peer.Metric("dfs_mount_request_seconds_count")
}

// shell runs a script in a directory, and returns its processor time. The shell enters the directory itself, because
// this process may have to serve the disk for that.
func (t *trial) shell(dir, script string) time.Duration {
	cmd := exec.Command("sh", "-c", `cd "$0" && `+script, dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %.1000s", script, err, out)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}
