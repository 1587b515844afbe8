"""A program that opens its files anew for each fsync, by their absolute paths.

So its fsync can reach another mount than its write did. It takes no locks. Each writer puts each record into a table in
place, and appends it to a journal.
"""
import os
from pathlib import Path

from driver import directory, first, fsync, main, records, say, writers

SIZE = 600


def paths(writer):
    return Path(directory, f"table-{writer}"), Path(directory, f"journal-{writer}")


def line(n):
    return (b"\n%d" % n).ljust(SIZE - 1, b".") + b"\n"


def create():
    for table, journal in map(paths, range(writers)):
        table.write_bytes(b"-" * (1 << 20))
        journal.touch()


def work():
    table, journal = paths(first % writers)
    in_place, at_end = os.open(table, os.O_WRONLY), os.open(journal, os.O_WRONLY | os.O_APPEND)
    written = None
    for n in records():
        if written is not None:  # after the pause, so that most faults come between a write and its fsync
            fsync(table)
            fsync(journal)
            say("durable", written)
        assert os.pwrite(in_place, line(n), n * SIZE) == SIZE and os.write(at_end, line(n)) == SIZE
        written = n


def check():
    for table, journal in map(paths, range(writers)):
        slots, lines = table.read_bytes(), journal.read_bytes()
        for n in range(len(slots) // SIZE):
            if slots.startswith(line(n), n * SIZE):
                yield from [n] * lines.count(line(n))


main(create, work, check)
