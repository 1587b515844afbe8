"""The vocabulary of the table. Each writer and each reader is an interpreter that has run this file."""
import ctypes
import errno
import itertools
import mmap
import os
import struct

MOST = 2 << 20  # no file is longer

# Python's own maps call fstat and keep a second descriptor. Both would change the case.
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_ssize_t
descriptors, maps = [], []


def call(name, *args):
    result = getattr(libc, name)(*map(ctypes.c_long, args))
    if result == -1:
        raise OSError(ctypes.get_errno(), name)
    return result


def self_printing():
    """The start of a program that prints its own file: on amd64, from the pages that exec has mapped."""
    if os.uname().machine != "x86_64":
        return b"#!/bin/cat\n"
    base, headers = 0x400000, 120
    eax, edx, esi, edi, syscall = 0xb8, 0xba, 0xbe, 0xbf, 0x050f
    return (struct.pack("<16sHHIQQQIHHH6x", b"\x7fELF\2\1\1", 2, 62, 1, base + headers, 64, 0, 0, 64, 56, 1)
            + struct.pack("<IIQQQQQQ", 1, 5, 0, base, base, MOST, MOST, 4096)
            + struct.pack("<BIBIBIBIH", eax, 1, edi, 1, esi, base, edx, MOST, syscall)  # write(1, base, MOST)
            + struct.pack("<BIBIH", eax, 60, edi, 0, syscall))  # exit(0)


def text(letters, size):
    return (self_printing() + letters * (size // len(letters) + 1))[:size]


OLD = text(b"abcdefghijklmnopqrstuvw", 20_000)
NEW = text(b"ABCDEFGHIJKLMNOPQRSTUVW", MOST)


def open_file(name, flags):
    descriptors.append(os.open(name, flags, 0o755))
    return descriptors[-1]


def close(fd):
    descriptors.remove(fd)
    os.close(fd)


def write(fd, data):
    while data:
        data = data[os.write(fd, data):]


def create(name, data):
    fd = open_file(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
    write(fd, data)
    close(fd)


def aligned(data):
    memory = mmap.mmap(-1, len(data))
    memory.write(data)
    return memoryview(memory)


def copy(source, target):
    while os.copy_file_range(source, target, MOST):
        pass


def punch(fd, offset, size):
    keep_size, punch_hole = 1, 2
    call("fallocate", fd, keep_size | punch_hole, offset, size)


def map_file(fd, protection=mmap.PROT_READ | mmap.PROT_WRITE):
    maps.append(call("mmap", 0, MOST, protection, mmap.MAP_SHARED, fd, 0))


def store(data):
    ctypes.memmove(maps[0], data, len(data))


def msync():
    ms_sync = 4
    for address in maps:
        call("msync", address, MOST, ms_sync)


def unmap():
    while maps:
        call("munmap", maps.pop(), MOST)


def end_case():
    unmap()
    while descriptors:
        libc.close(descriptors.pop())
    os.chdir("/")


def printed(action):
    """Returns the bytes that action writes to a descriptor in memory."""
    with open(os.memfd_create("output"), "rb") as output:
        action(output.fileno())
        output.seek(0)
        return output.read()


def by_read(fd):
    os.lseek(fd, 0, os.SEEK_SET)
    return b"".join(iter(lambda: os.read(fd, 1 << 16), b""))


def by_map(fd):
    """A write from the map stops where a program would get SIGBUS. A map cannot tell the end within a page."""
    if not maps:
        map_file(fd, mmap.PROT_READ)
    return printed(lambda output: libc.write(output, ctypes.c_long(maps[0]), MOST)).rstrip(b"\0")


def by_stat(fd):
    """Like tar -S, takes a file without blocks for one hole."""
    stat = os.fstat(fd)
    return (b"#" if stat.st_blocks else b"\0") * stat.st_size


def by_seek(fd):
    """Like cp, reads only the data. File systems may differ in the zeros that they call a hole."""
    edges = [0]
    for whence in itertools.cycle([os.SEEK_DATA, os.SEEK_HOLE]):
        try:
            edges.append(os.lseek(fd, edges[-1], whence))
        except OSError as e:
            if e.errno != errno.ENXIO:
                raise
            break
    data = b""
    for start, end in zip(edges[1::2], edges[2::2]):
        data = data.ljust(start, b"\0") + os.pread(fd, end - start, start)
    return data.rstrip(b"\0")


def by_sendfile(fd):
    def send(output):
        while os.sendfile(output, fd, None, MOST):
            pass
    os.lseek(fd, 0, os.SEEK_SET)
    return printed(send)


def by_copy(fd, target):
    os.lseek(fd, 0, os.SEEK_SET)
    copy(fd, target)
    return by_read(target)


def by_exec(name):
    def run(output):
        os.waitpid(os.posix_spawn(name, [name], {}, file_actions=[(os.POSIX_SPAWN_DUP2, output, 1)]), 0)
    return printed(run).rstrip(b"\0")


def by_append(fd):
    os.write(fd, b"!")
    return b"#" * os.lseek(fd, 0, os.SEEK_CUR)
