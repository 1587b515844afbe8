package manual

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// switchAddress is where the machines reach servers that a test starts on their host.
const switchAddress = "10.8.0.254"

// bootScript keeps its machines running until its input ends. Each line names one to restart without its address.
const bootScript = `root=$1 disks=$2 scripts=$3 n=0
. "$scripts/machines.sh"
wire
trap unwire EXIT
ip addr add ` + switchAddress + `/24 dev switch
for m in "${@:4}"; do
	plug $m 10.8.0.$((++n))
	boot $m
done
echo booted
while read -r m; do
	shut_down $m
	ip -n $m addr flush dev eth0
	boot $m
	echo booted
done`

// sudoFunction stands in for the program, which needs a terminal of the machine. It gives users the variables of a
// login.
const sudoFunction = `sudo() {
	if [ "$1" != -u ]; then "$@"; return; fi
	setpriv --reuid "$2" --regid "$2" --init-groups --reset-env env XDG_RUNTIME_DIR=/run/user/$(id -u "$2") "${@:3}"
}
trap : INT
`

// machine is a clean Debian that runs systemd, in namespaces of its own.
type machine struct {
	t           *testing.T
	nsenterArgs []string // precedes each command

	rebootOffline func() // the machine comes back without an address
}

// bootMachines starts machines whose network has no way out of host, and runs `make install` for them.
func bootMachines(t *testing.T, host harness.Host, names ...string) []machine {
	t.Helper()
	return bootMachinesWith(t, host, nil, names...)
}

// bootMachinesWith is bootMachines for machines with further packages.
func bootMachinesWith(t *testing.T, host harness.Host, packages []string, names ...string) (machines []machine) {
	t.Helper()
	harness.NeedFUSE(t)
	harness.NeedProgram(t, "make", "make")

	debian := harness.DebianRoot(t, "fuse3", "mount", "systemd", "dbus", "libpam-systemd", "restic", "curl",
		"libglib2.0-bin")
	if len(packages) > 0 {
		debian = packageLayer(t, debian, packages) + ":" + debian
	}

	installDir := t.TempDir()
	scripts := filepath.Join(repoRoot(t), "integration", "testdata")
	harness.Shell(t, repoRoot(t), `umask 022; chmod 755 "$0"; ln -s "$2"/dfs* "$1"; ln -s dfsd "$1/mount.dfs"
		make -o build install BIN="$1" DESTDIR="$0"; mkdir "$0/src"
		cp -r --parents .package $(.package/pages) "$0/src"`,
		installDir, t.TempDir(), harness.Program(""))

	cmd := exec.Command("unshare", append([]string{"--mount", "--pid", "--kill-child", "--mount-proc", "bash", "-euc",
		bootScript, "boot", installDir + ":" + debian, t.TempDir(), scripts}, names...)...)
	in, _ := cmd.StdinPipe() // without descriptors, Start fails too
	out, _ := cmd.StdoutPipe()
	cmd.Stderr = os.Stderr
	if err := host.Do(cmd.Start); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); cmd.Wait() })

	awaitBoot := func() {
		if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
			t.Fatal("the machines have not booted: ", err)
		}
	}
	awaitBoot()

	namespaceDir := fmt.Sprintf("/proc/%d/ns/", cmd.Process.Pid)
	for _, name := range names {
		machines = append(machines,
			machine{t, []string{"--mount=" + namespaceDir + "mnt", "--pid=" + namespaceDir + "pid_for_children",
				"--net=" + namespaceDir + "net", "bash", "-c", `. "$0/machines.sh"; on "$@"`, scripts, name},
				func() { fmt.Fprintln(in, name); awaitBoot() }})
	}
	return machines
}

// packageLayer returns a cached layer for overlayfs that adds packages to a Debian root.
func packageLayer(t *testing.T, debian string, packages []string) string {
	t.Helper()
	install := `mkdir layer work root; mount -t overlay -o "lowerdir=$0,upperdir=layer,workdir=work" none root
		chroot root env -u TMPDIR DEBIAN_FRONTEND=noninteractive sh -ec 'apt-get update -o Acquire::Languages=none
			apt-get install -y --no-install-recommends ` + strings.Join(packages, " ") + "'"
	return harness.CachedDir(t, "layer", debian+install, func(dir string) {
		harness.Shell(t, dir, `umask 022; unshare --mount sh -ec "$0" "$1"`, install, debian)
	}) + "/layer"
}

func (m machine) command(line string, wrapper ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*stepTimeout)
	m.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "nsenter", m.nsenterArgs...)
	cmd.Args = append(append(cmd.Args, wrapper...), "bash", "-eo", "pipefail", "-c", sudoFunction+line)
	cmd.WaitDelay = time.Second
	return cmd
}

// run requires that a command succeeds, and that it prints want if that is given.
func (m machine) run(line string, want ...string) {
	m.t.Helper()
	if out, err := m.command(line).CombinedOutput(); err != nil || !matchesOutput(want, string(out)) {
		m.t.Fatalf("%s: %v\n%s\nwant\n%s", line, err, out, strings.Join(want, "\n"))
	}
}

// ptySession is a command with a real terminal.
type ptySession struct {
	t        *testing.T
	cmd      *exec.Cmd
	pty      *os.File
	screen   string
	consumed int // bytes of the screen that expect has passed
}

func (m machine) start(line string) *ptySession {
	m.t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	s := &ptySession{t: m.t, cmd: m.command(line, "setsid", "--ctty", "--wait"), pty: os.NewFile(uintptr(fd), "pty")}
	m.t.Cleanup(func() { s.pty.Close() })

	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	s.check(err)
	s.check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	s.check(err)
	defer tty.Close()

	s.cmd.Stdin = tty
	s.cmd.Stdout = tty
	s.cmd.Stderr = tty
	s.check(s.cmd.Start())
	return s
}

func (s *ptySession) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v after\n%s", err, s.screen)
	}
}

func (s *ptySession) read() error {
	text := make([]byte, 4096)
	s.pty.SetReadDeadline(time.Now().Add(2 * stepTimeout))
	n, err := s.pty.Read(text)
	s.screen += strings.ReplaceAll(string(text[:n]), "\r", "")
	return err
}

// expect waits for a text, and then types keys.
func (s *ptySession) expect(text, keys string) *ptySession {
	s.t.Helper()
	for !strings.Contains(s.screen[s.consumed:], text) {
		if err := s.read(); err != nil {
			s.check(fmt.Errorf("no %q: %w", text, err))
		}
	}
	s.consumed += strings.Index(s.screen[s.consumed:], text) + len(text)
	_, err := s.pty.WriteString(keys)
	s.check(err)
	return s
}

var questionAndAnswerPattern = regexp.MustCompile(`(?m)^\s*(.*\?(?: \[.*\])?|.*:) ?(.*)$`)

// answer follows a transcript, whose lines have a question and the typed answer.
func (s *ptySession) answer(transcript string) *ptySession {
	s.t.Helper()
	for _, m := range questionAndAnswerPattern.FindAllStringSubmatch(transcript, -1) {
		s.expect(m[1], m[2]+"\r")
	}
	return s
}

// waitForExit waits for an exit code, and returns the screen.
func (s *ptySession) waitForExit(code int) string {
	s.t.Helper()

	for s.read() == nil {
	}
	s.pty.Close()
	s.cmd.Wait()

	if s.cmd.ProcessState.ExitCode() != code {
		s.check(fmt.Errorf("%v, want %d", s.cmd.ProcessState, code))
	}
	s.t.Log(s.screen)
	return s.screen
}
