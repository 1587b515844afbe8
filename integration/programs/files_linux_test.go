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

// nobody is the user of all programs.
const nobody = 65534

// workload is one program in one home, with its files and writers.
type workload struct {
	program
	home    *homeCluster
	local   string   // working directory of its scripts, outside the drive
	log     *os.File // of all its processes
	writers []*writer
	rival   *writer // runs only while the machine of the writers is away; may be nil
	failed  bool
}

func (h *homeCluster) addProgram(p program, near *machine) {
	f := &workload{program: p, home: h, local: filepath.Join(h.dir, p.name)}
	var err error
	f.log, err = os.OpenFile(f.local+".log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	h.must(err, os.Mkdir(f.local, 0o755), os.Chown(f.local, nobody, nobody))
	h.t.Cleanup(func() { f.log.Close() })

	for range p.near {
		f.addWriter(near, false)
	}
	for range p.far {
		f.addWriter(near.other, false)
	}
	if p.idle {
		f.addWriter(near, true)
	}
	if p.locks {
		f.rival = f.newWriter(near.other, false)
	}

	h.workloads = append(h.workloads, f)
	h.writers = append(h.writers, f.writers...)
}

// allWriters returns the writers and the rival.
func (f *workload) allWriters() []*writer {
	if f.rival == nil {
		return f.writers
	}
	return append(slices.Clip(f.writers), f.rival)
}

func (f *workload) dirOn(m *machine) string { return filepath.Join(m.folder, f.name) }

// command returns the program's script, for a verb of driver.py.
func (f *workload) command(ctx context.Context, m *machine, verb string) *exec.Cmd {
	args := []string{filepath.Join(f.home.dir, "scripts", f.script), verb, f.dirOn(m)}
	cmd := exec.CommandContext(ctx, python, append(args, f.args...)...)
	cmd.Dir = f.local
	cmd.Stderr = f.log
	cmd.Env = []string{"PATH=/usr/bin:/usr/sbin:" + os.Getenv("PATH"), "HOME=" + f.local, "TMPDIR=" + f.local,
		"TZ=UTC", fmt.Sprint("WRITERS=", len(f.allWriters()))}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	if f.forks { // its processes and their shared memory end with the script
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC
	}
	return cmd
}

func (f *workload) run(m *machine, verb string) (string, error) {
	ctx, cancel := context.WithTimeout(f.home.t.Context(), waitTimeout)
	defer cancel()
	f.logf("%s on the %s", verb, m.name)
	out, err := f.command(ctx, m, verb).Output()
	if err != nil {
		return "", fmt.Errorf("%s on the %s: %w", verb, m.name, err)
	}
	return string(out), nil
}

func (f *workload) create() error {
	m := f.writers[0].machine
	if err := f.home.runCommand("install", "-d", "-m", "700", "-o", strconv.Itoa(nobody), f.dirOn(m)); err != nil {
		return err
	}
	_, err := f.run(m, "create")
	return err
}

// check runs the program's own check, and compares the records that it finds with the confirmed ones. The writers must
// have ended.
func (f *workload) check() error {
	found, err := f.readRecords(f.writers[0].machine.other)
	if err != nil {
		return err
	}
	return f.compare(found)
}

func (f *workload) readRecords(m *machine) (map[string]bool, error) {
	out, err := f.run(m, "check")
	found := map[string]bool{}
	for n := range strings.FieldsSeq(out) {
		if found[n] {
			return nil, fmt.Errorf("record %s is there twice", n)
		}
		found[n] = true
	}
	return found, err
}

func (f *workload) compare(found map[string]bool) error {
	var lost []string
	confirmed := 0
	starts := 0
	for _, w := range f.allWriters() {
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
	f.home.t.Logf("%s has all %d confirmed records, after %d starts", f.name, confirmed, starts)
	return nil
}

// fail reports a failure, and keeps a copy of the program's files beside its log. The other programs go on.
func (f *workload) fail(err error) {
	f.failed = true
	for _, w := range f.allWriters() {
		w.stop()
	}
	log, _ := os.ReadFile(f.log.Name())
	f.home.t.Errorf("%s FAILS after fault %d: %v\nits log ends with:\n%s", f.name, f.home.faults, err,
		log[max(0, len(log)-1500):])
	if err := f.home.runCommand("cp", "-aT", f.dirOn(f.writers[0].machine), f.local+".files"); err != nil {
		f.home.t.Logf("copy of the files of %s: %.500v", f.name, err)
	}
}

func (f *workload) logf(format string, args ...any) {
	fmt.Fprintln(f.log, time.Now().UTC().Format(timeFormat), fmt.Sprintf(format, args...))
}
