package runner

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"dfs/net/testenv"
)

// socketHelpers begin the programs of these tests.
const socketHelpers = `import errno, os, signal, struct, threading, time
from socket import *
def attempt(fn, *args):
    try:
        fn(*args)
        return "ok"
    except OSError as e:
        return errno.errorcode[e.errno]
def listen(family, address, backlog=8):
    s = socket(family)
    s.bind(address)
    s.listen(backlog)
    return s
`

// checkSocketProgram runs a Python program, and compares its output.
func checkSocketProgram(t *testing.T, job Job, program, want string) {
	t.Helper()
	r := startSandboxRunner(t)
	if err := os.Chmod("/proc/self/exe", 0o755); err != nil { // another user's sandbox starts it as its connector
		t.Fatal(err)
	}

	job.Runtime = Python
	job.Program = []byte(socketHelpers + program)
	job.MayLoseFiles = true
	if got, outcome := runForOutput(t, r, job); got != want {
		t.Errorf("got %q, want %q: %+v", got, want, outcome)
	}
}

func TestUnixSocketsInScratchWorkWithNetwork(t *testing.T) {
	const program = `import multiprocessing
if __name__ == "__main__":
    os.chdir("/tmp")
    os.umask(0o027)
    for name in "/tmp/a", "b", "/dev/shm/c", "/var/tmp/d", os.path.expanduser("~/e"):
        server = listen(AF_UNIX, name)
        print(server.getsockname() == name, oct(os.stat(name).st_mode), attempt(socket(AF_UNIX).connect, name))
    with multiprocessing.Manager() as manager:
        print(manager.list([1]))
    with multiprocessing.get_context("forkserver").Pool(1) as pool:
        print(pool.apply(os.getppid) != os.getpid())
`
	const line = "True 0o140750 ok\n"
	for _, user := range []*Identity{nil, {UID: 1234, GID: 1234}} {
		job := Job{Network: true, ProgramEnvironment: ProgramEnvironment{As: user}}
		checkSocketProgram(t, job, program, line+line+line+line+line+"[1]\nTrue\n")
	}
}

// jobBesideSockets returns a job with the network. The test listens at /d/outside and at the abstract name $ABSTRACT.
func jobBesideSockets(t *testing.T) Job {
	dir := t.TempDir()
	abstract := fmt.Sprint(t.Name(), os.Getpid())
	for _, name := range []string{filepath.Join(dir, "outside"), "@" + abstract} {
		listener, err := net.Listen("unix", name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { listener.Close() })
	}

	return Job{Network: true, ProgramEnvironment: ProgramEnvironment{
		Env:   []string{"ABSTRACT=" + abstract},
		Binds: []Bind{{Host: dir, Inside: "/d", Writable: true}},
	}}
}

func TestOtherUnixSocketsAreRefusedWithNetwork(t *testing.T) {
	const program = `os.symlink("/d", "/tmp/dir")
os.symlink("/d/outside", "/tmp/link")
abstract = "\0" + os.environ["ABSTRACT"]
print({attempt(socket(AF_UNIX).connect, name)
    for name in ("outside", "/d/outside", "/tmp/link", "/tmp/dir/outside", "/tmp/../d/outside", abstract)})
print({attempt(socket(AF_UNIX).bind, name)
    for name in ("new", "/d/new", "/tmp/dir/new", "/etc/new", abstract + "new", "")})
print({attempt(make, AF_UNIX, kind) for make in (socket, socketpair) for kind in (SOCK_DGRAM, SOCK_RAW)})
`
	checkSocketProgram(t, jobBesideSockets(t), program, "{'EACCES'}\n{'EACCES'}\n{'EPERM'}\n")
}

// Another process changes a link in the path, and the address itself, during the calls.
func TestChangingAddressLeadsToNoOtherSocket(t *testing.T) {
	const program = `import ctypes, mmap
os.mkdir("/tmp/own")
os.symlink("/tmp/own", "/tmp/dir")
server = listen(AF_UNIX, "/tmp/own/outside")
address = mmap.mmap(-1, 110)
names = [struct.pack("H108s", AF_UNIX, name) for name in (b"/tmp/dir/outside", b"/d/outside")]
changer = os.fork()
while changer == 0:
    for target, name in zip(("/tmp/own", "/d"), names):
        os.symlink(target, "/tmp/next")
        os.rename("/tmp/next", "/tmp/dir")
        address[:] = name
connect, peers = ctypes.CDLL(None).connect, set()
calls = 0
while calls < 500 or not peers:
    calls += 1
    attempt(socket(AF_UNIX).bind, f"/tmp/dir/{calls}")
    client = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK)
    if connect(client.fileno(), (ctypes.c_char * 110).from_buffer(address), 110) == 0:
        peers.add(client.getpeername())
os.kill(changer, signal.SIGKILL)
print(peers, os.listdir("/d"))
`
	checkSocketProgram(t, jobBesideSockets(t), program, "{'/tmp/own/outside'} ['outside']\n")
}

func TestForkServerPoolWorksWithNetworkAndTempDirOnDrive(t *testing.T) {
	const program = `import multiprocessing
if __name__ == "__main__":
    with multiprocessing.get_context("forkserver").Pool(1) as pool:
        print(pool.apply(abs, [-1]))
`
	job := jobBesideSockets(t)
	job.Env = []string{"TMPDIR=/d"}
	checkSocketProgram(t, job, program, "1\n")
}

func TestNetworkWorksWithoutConnector(t *testing.T) {
	r := startSandboxRunner(t)
	testenv.Need(t, testenv.OtherUsers)
	if err := os.Chmod("/proc/self/exe", 0o700); err != nil { // the task's user cannot start the connector
		t.Fatal(err)
	}
	defer os.Chmod("/proc/self/exe", 0o755)

	const program = `server = listen(AF_INET, ("127.0.0.1", 0))
print(attempt(create_connection, server.getsockname()), attempt(socket, AF_UNIX))
`
	got, outcome := runForOutput(t, r, Job{
		Runtime:            Python,
		Code:               Code{Program: []byte(socketHelpers + program)},
		Network:            true,
		ProgramEnvironment: ProgramEnvironment{As: &Identity{UID: 1234, GID: 1234}},
	})
	if want := "ok EPERM\n"; got != want {
		t.Errorf("got %q, want %q: %+v", got, want, outcome)
	}
}

// fullServer has a full queue, so the kernel drops further requests, as an unreachable machine does.
const fullServer = `full = listen(AF_INET, ("127.0.0.1", 0), 0)
first = create_connection(full.getsockname())
def await_connecting(count):
    waiting = ":%04X 02 " % full.getsockname()[1]
    while open("/proc/net/tcp").read().count(waiting) < count:
        time.sleep(0.01)
`

func TestSlowConnectionsDelayNoOther(t *testing.T) {
	const program = fullServer + `for _ in range(40):
    threading.Thread(target=socket().connect_ex, args=[full.getsockname()], daemon=True).start()
await_connecting(40)
for server in listen(AF_INET, ("127.0.0.1", 0)), listen(AF_UNIX, "/tmp/s"):
    print(attempt(socket(server.family).connect, server.getsockname()))
`
	checkSocketProgram(t, Job{Network: true}, program, "ok\nok\n")
}

func TestSlowConnectionEndsAsWithoutSandbox(t *testing.T) {
	const program = fullServer + `def connect_during(action):
    if os.fork() == 0:
        await_connecting(1)
        action()
        os._exit(0)
    with socket() as s:
        print(attempt(s.connect, full.getsockname()), os.get_blocking(s.fileno()))
def interrupt(*_):
    raise OSError(errno.EINTR, "")
signal.signal(signal.SIGUSR1, interrupt)
connect_during(lambda: os.kill(os.getppid(), signal.SIGUSR1))

with socket() as s:
    s.setsockopt(SOL_SOCKET, SO_SNDTIMEO, struct.pack("ll", 0, 1000))
    print(attempt(s.connect, full.getsockname()))

connect_during(full.accept)
connect_during(lambda: full.shutdown(SHUT_RDWR))
`
	checkSocketProgram(t, Job{Network: true}, program, "EINTR True\nEINPROGRESS\nok True\nECONNREFUSED True\n")
}

func TestLocalhostAndPeerNameLeadToTask(t *testing.T) {
	const program = `server = listen(AF_INET, ("", 0))
for name in "localhost", "some-peer":
    address = getaddrinfo(name, server.getsockname()[1], AF_INET, flags=AI_ADDRCONFIG)[0][4]
    client = create_connection(address)
    print(server.accept()[1][0])
`
	job := Job{ProgramEnvironment: ProgramEnvironment{Hostname: "some-peer-task-1", PeerName: "some-peer"}}
	checkSocketProgram(t, job, program, "127.0.0.1\n127.0.1.2\n")
}
