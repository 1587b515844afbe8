package programs

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// nobodyUID is the user of all programs.
const nobodyUID = 65534

// workload is one program in one home, with its files and writers.
type workload struct {
	program
	home     *homeCluster
	localDir string   // working directory of its scripts, outside the drive
	log      *os.File // of all its processes
	writers  []*writer
	rival    *writer // runs only while the machine of the writers is away; may be nil
	failed   bool
}

func (h *homeCluster) addProgram(p program, near *machine) {
	load := &workload{program: p, home: h, localDir: filepath.Join(h.dir, p.name)}
	var err error
	load.log, err = os.OpenFile(load.localDir+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	h.must(err, os.Mkdir(load.localDir, 0o755), os.Chown(load.localDir, nobodyUID, nobodyUID))
	h.t.Cleanup(func() { load.log.Close() })

	for range p.nearWriters {
		load.addWriter(near, false)
	}
	for range p.farWriters {
		load.addWriter(near.other, false)
	}
	if p.hasIdleWriter {
		load.addWriter(near, true)
	}
	if p.hasRival {
		load.rival = load.newWriter(near.other, false)
	}

	h.workloads = append(h.workloads, load)
	h.writers = append(h.writers, load.writers...)
}

// allWriters returns the writers and the rival.
func (load *workload) allWriters() []*writer {
	if load.rival == nil {
		return load.writers
	}
	return append(slices.Clip(load.writers), load.rival)
}

func (load *workload) dirOn(m *machine) string { return filepath.Join(m.folder, load.name) }

// command returns the program's script, for a verb of driver.py.
func (load *workload) command(ctx context.Context, m *machine, verb string) *exec.Cmd {
	args := []string{filepath.Join(load.home.dir, "scripts", load.script), verb, load.dirOn(m)}
	cmd := exec.CommandContext(ctx, pythonPath, append(args, load.args...)...)
	cmd.Dir = load.localDir
	cmd.Stderr = load.log
	cmd.Env = []string{"PATH=/usr/bin:/usr/sbin:" + os.Getenv("PATH"), "HOME=" + load.localDir,
		"TMPDIR=" + load.localDir, "TZ=UTC", fmt.Sprint("WRITERS=", len(load.allWriters()))}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyUID, Gid: nobodyUID}}
	if load.forks { // its processes and their shared memory end with the script
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC
	}
	return cmd
}

func (load *workload) run(m *machine, verb string) (string, error) {
	ctx, cancel := context.WithTimeout(load.home.t.Context(), waitTimeout)
	defer cancel()
	load.logf("%s on the %s", verb, m.name)
	out, err := load.command(ctx, m, verb).Output()
	if err != nil {
		return "", fmt.Errorf("%s on the %s: %w", verb, m.name, err)
	}
	return string(out), nil
}

func (load *workload) create() error {
	m := load.writers[0].machine
	if err := load.home.runCommand("install", "-d", "-m", "700", "-o", strconv.Itoa(nobodyUID),
		load.dirOn(m)); err != nil {
		return err
	}
	_, err := load.run(m, "create")
	return err
}

// check runs the program's own check, and compares the records that it finds with the confirmed ones. The writers must
// have ended.
func (load *workload) check() error {
	found, err := load.readRecords(load.writers[0].machine.other)
	if err != nil {
		return err
	}
	return load.compare(found)
}

func (load *workload) readRecords(m *machine) (map[string]bool, error) {
	out, err := load.run(m, "check")
	found := map[string]bool{}
	for n := range strings.FieldsSeq(out) {
		if found[n] {
			return nil, fmt.Errorf("record %s is there twice", n)
		}
		found[n] = true
	}
	return found, err
}

func (load *workload) compare(found map[string]bool) error {
	var lost []string
	confirmed := 0
	starts := 0
	for _, w := range load.allWriters() {
		confirmed += len(w.confirmed)
		starts += w.starts
		for n, c := range w.confirmed {
			if !found[strconv.Itoa(n)] {
				lost = append(lost, fmt.Sprintf("%s record %d of %v", c.at.UTC().Format(timeFormat), n, w))
			}
		}
	}

	slices.Sort(lost)
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d confirmed records are lost, first:\n%s", len(lost), confirmed,
			strings.Join(lost[:min(len(lost), 10)], "\n"))
	}
	load.home.t.Logf("%s has all %d confirmed records, after %d starts", load.name, confirmed, starts)
	return nil
}

// fail reports a failure, and keeps a copy of the program's files beside its log. The other programs go on.
func (load *workload) fail(err error) {
	load.failed = true
	for _, w := range load.allWriters() {
		w.stop()
	}
	log, _ := os.ReadFile(load.log.Name())
	load.home.t.Errorf("%s FAILS after fault %d: %v\nits log ends with:\n%s", load.name, load.home.faults, err,
		log[max(0, len(log)-1500):])
	if err := load.home.runCommand("cp", "-aT", load.dirOn(load.writers[0].machine),
		load.localDir+".files"); err != nil {
		load.home.t.Logf("copy of the files of %s: %.500v", load.name, err)
	}
}

func (load *workload) logf(format string, args ...any) {
	fmt.Fprintln(load.log, time.Now().UTC().Format(timeFormat), fmt.Sprintf(format, args...))
}
