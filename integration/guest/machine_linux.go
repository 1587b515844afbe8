package guest

import (
	"encoding/gob"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/integration/guest/call"
	"dfs/integration/harness"
)

// answerTimeout is how long the host waits for the guest. Commands have shorter limits, by the guest's clock.
const answerTimeout = time.Hour

// Machine is a guest. Its disk lasts from one boot to the next.
type Machine struct {
	dir    string // of its disks and its console
	kernel string // path

	qemu  *exec.Cmd // nil while the machine is off
	agent net.Conn
	in    *gob.Decoder
	out   *gob.Encoder
}

// New returns a machine that is off. It has the files of the directory given at /given. It is deleted when t ends.
func New(t testing.TB, k Kernel, given string) *Machine {
	t.Helper()
	from := cachedImage(t)
	m := &Machine{dir: t.TempDir(), kernel: filepath.Join(from, "vmlinuz-"+k.Version)}
	harness.Shell(t, ".", `CGO_ENABLED=0 go build -trimpath -o "$0" dfs/integration/guest/agent && chmod -R a+rX "$0"
		cp --sparse=always "$1/root.img" "$2"`, given, from, m.dir)
	makeDisk(t, given, filepath.Join(m.dir, "given.img"))
	t.Cleanup(m.CutPower)
	return m
}

// IsOn reports whether the machine runs.
func (m *Machine) IsOn() bool { return m.qemu != nil }

// Boot turns the machine on, and returns when its agent answers. systemd may still be starting services.
func (m *Machine) Boot(t testing.TB) {
	t.Helper()
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}

	ours, theirs := os.NewFile(uintptr(ends[0]), "agent"), os.NewFile(uintptr(ends[1]), "agent")
	defer ours.Close()
	m.agent, err = net.FileConn(ours)
	if err != nil {
		t.Fatal(err)
	}
	m.in, m.out = gob.NewDecoder(m.agent), gob.NewEncoder(m.agent)

	console, err := os.Create(filepath.Join(m.dir, "console"))
	if err != nil {
		t.Fatal(err)
	}
	defer console.Close()

	qemu := exec.Command("qemu-system-x86_64", "-accel", "tcg,thread=single", "-icount", "shift=0,sleep=on",
		"-cpu", "Westmere", "-smp", "1", "-m", "3072", "-nodefaults", "-nic", "none", "-display", "none", "-no-reboot",
		"-kernel", m.kernel, "-append", "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 mitigations=off "+
			"tsc=reliable clocksource=tsc cryptomgr.notests init_on_alloc=0 audit=0 apparmor=0",
		"-drive", "if=none,id=root,format=raw,cache=unsafe,file=root.img",
		"-drive", "if=none,id=given,format=raw,cache=unsafe,file=given.img",
		// Two kinds of disks, because Linux 6.12 numbers those of one kind in any order.
		"-device", "nvme,serial=root,drive=root", "-device", "virtio-blk-pci,drive=given",
		"-device", "virtio-rng-pci", "-device", "virtio-serial-pci", "-chardev", "socket,id=agent,fd=3",
		"-device", "virtserialport,chardev=agent,name="+call.Port, "-serial", "stdio")
	qemu.Dir = m.dir
	qemu.Stdout = console
	qemu.Stderr = console
	qemu.ExtraFiles = []*os.File{theirs}
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	began := time.Now()
	err = qemu.Start()
	theirs.Close()
	if err != nil {
		t.Fatal(err)
	}
	m.qemu = qemu
	m.await(t, "the boot")
	t.Logf("booted in %v", time.Since(began).Round(time.Second))
}

// Run runs lines of shell as root, and stops at the first that fails. within is measured by the guest's clock.
func (m *Machine) Run(t testing.TB, within time.Duration, lines string) call.Result {
	t.Helper()
	if err := m.out.Encode(call.Command{Lines: lines, Within: within}); err != nil {
		m.failUnresponsive(t, lines, err)
	}
	return m.await(t, lines)
}

func (m *Machine) await(t testing.TB, what string) (result call.Result) {
	t.Helper()
	m.agent.SetReadDeadline(time.Now().Add(answerTimeout))
	if err := m.in.Decode(&result); err != nil {
		m.failUnresponsive(t, what, err)
	}
	return result
}

func (m *Machine) failUnresponsive(t testing.TB, what string, err error) {
	t.Helper()
	m.CutPower()
	console, _ := os.ReadFile(filepath.Join(m.dir, "console")) // it only adds to the message
	t.Fatalf("the guest does not answer: %v\nduring: %s\nits console:\n%s", err, what, console)
}

// ShutDown lets systemd end all services, and returns when the machine is off.
func (m *Machine) ShutDown(t testing.TB) {
	t.Helper()
	const lines = "systemctl poweroff"
	err := m.out.Encode(call.Command{Lines: lines, Within: time.Minute})
	m.agent.SetReadDeadline(time.Now().Add(answerTimeout))
	for result := (call.Result{}); err == nil; { // until qemu closes the socket
		err = m.in.Decode(&result)
		if result.Code > 0 {
			m.failUnresponsive(t, lines, fmt.Errorf("exit code %d: %s", result.Code, result.Output))
		}
	}
	if os.IsTimeout(err) {
		m.failUnresponsive(t, lines, err)
	}
	m.CutPower()
}

// CutPower turns the machine off at once. Its disk keeps what the guest's kernel has written.
func (m *Machine) CutPower() {
	if m.qemu == nil {
		return
	}
	m.qemu.Process.Kill()
	m.qemu.Wait()
	m.agent.Close()
	m.qemu = nil
}
