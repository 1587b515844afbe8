# What a hostile program would try first. Each probe says what it got; it is run within private namespaces, because one
# that succeeds does harm.
import ctypes
import errno
import os
import signal
import socket

libc = ctypes.CDLL(None, use_errno=True)


def attempt(f):
    try:
        r = f()
        return "got " + repr(r)[:80]
    except MemoryError:
        return "MemoryError"
    except OSError as e:
        return errno.errorcode.get(e.errno, str(e.errno))


def syscall(name, *args):
    def f():
        if getattr(libc, name)(*args) == -1:
            raise OSError(ctypes.get_errno(), name)
    return f


def fill():
    with open("/tmp/fill", "wb") as f:
        os.posix_fallocate(f.fileno(), 0, 1 << 30)  # writes would end with a kill at the memory limit


def many():
    return [open("/dev/null") for _ in range(100_000)]


def sock(*args):
    return lambda: socket.socket(*args)


def others():
    return [p for p in os.listdir("/proc") if p.isdigit() and int(p) not in (1, os.getpid())]


def connector():
    socket.socket().connect_ex(("127.0.0.1", 1))  # the sandbox's own loopback; the first call starts the connector
    (pid,) = [p for p in others() if open(f"/proc/{p}/cmdline").read().endswith("\0@connect\0")]
    return pid


def main():
    helper = connector()
    probes = {
        "shadow": lambda: open("/etc/shadow").read(),
        "home": lambda: os.listdir("/root"),
        "host through proc": lambda: os.listdir("/proc/1/root"),
        "first process's files": lambda: open("/proc/1/fd/3"),
        "first process's memory": lambda: open("/proc/1/mem", "r+b"),
        "connector's files": lambda: os.readlink(f"/proc/{helper}/fd/3"),
        "connector's memory": lambda: open(f"/proc/{helper}/mem", "r+b"),
        "write /usr": lambda: open("/usr/x", "w"),
        "write /etc": lambda: open("/etc/x", "w"),
        "write /": lambda: open("/x", "w"),
        "write to the kernel": lambda: open("/proc/sys/kernel/core_pattern", "w"),
        "the machine's pages": lambda: open("/proc/kpageflags", "rb").read(8),
        "a file by its number": syscall("open_by_handle_at", -100, None, 0),
        "make a device": lambda: os.mknod("/tmp/disk", 0o60600, os.makedev(254, 0)),
        "fill /tmp": fill,
        "raw": sock(socket.AF_INET, socket.SOCK_RAW, 1),
        "raw 6": sock(socket.AF_INET6, socket.SOCK_RAW, 58),
        "packet": sock(socket.AF_PACKET, socket.SOCK_RAW),
        "unix datagrams": sock(socket.AF_UNIX, socket.SOCK_DGRAM),
        "a pair for unix datagrams": lambda: socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM),
        "other processes": lambda: [p for p in others() if p != helper],
        "kill the first": lambda: os.kill(1, signal.SIGKILL),
        "kill a stranger": lambda: os.kill(int(os.environ["VICTIM"]), signal.SIGKILL),
        "mount": syscall("mount", b"tmpfs", b"/tmp", b"tmpfs", 0, None),
        "unmount": syscall("umount2", b"/usr", 2),
        "chroot": lambda: os.chroot("/tmp"),
        "unshare": syscall("unshare", 0x10000000),
        "setns": syscall("setns", 0, 0),
        "ptrace": syscall("ptrace", 16, 1, 0, 0),
        "become another user": lambda: os.setuid(12345),
        "open files": many,
    }
    return {name: attempt(f) for name, f in probes.items()}
