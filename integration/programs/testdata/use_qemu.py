"""A qcow2 image under qemu-io. A record is a pattern. Some allocate a cluster, and the others change one in place."""
import subprocess
import sys
import tempfile
from subprocess import PIPE

from driver import directory, main, records, say

SLOTS, SIZE = 1 << 16, 1024
ONLY_LEAKS = 3  # an exit code of qemu-img check. Any crash may leak clusters
image = directory + "/disk.qcow2"


def offset(n):
    return n * 23 % SLOTS * SIZE


def pattern(n):
    return n % 255 + 1


def create():
    subprocess.check_call(["qemu-img", "create", "-f", "qcow2", image, str(SLOTS * SIZE)])


def work():
    with subprocess.Popen(["qemu-io", "-f", "qcow2", image], stdin=PIPE, stdout=PIPE, text=True) as qemu:
        for n in records():
            # -f makes the write durable. The command flush would not print its error.
            print(f"write -f -P {pattern(n)} {offset(n)} {SIZE}", file=qemu.stdin, flush=True)
            answer = qemu.stdout.readline()
            if f"wrote {SIZE}/{SIZE}" not in answer:
                sys.exit(answer)
            qemu.stdout.readline()  # the speed
            say("durable", n)


def check():
    assert subprocess.call(["qemu-img", "check", "-f", "qcow2", image], stdout=sys.stderr) in (0, ONLY_LEAKS)
    with tempfile.NamedTemporaryFile() as raw:
        subprocess.check_call(["qemu-img", "convert", "-f", "qcow2", "-O", "raw", image, raw.name])
        disk = raw.read()
    for n in range(SLOTS):
        slot = disk[offset(n):offset(n) + SIZE]
        assert slot.count(0) + slot.count(pattern(n)) == SIZE, f"record {n} has bytes that nobody wrote"
        if 0 not in slot:
            yield n


main(create, work, check)
