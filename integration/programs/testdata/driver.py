"""The common part of the scripts. The test calls each as: use_NAME.py VERB DIRECTORY [ARGUMENT...]

create   makes the program's files in DIRECTORY, which is on the drive.
check    runs the program's own check, and prints the number of each sound record.
work     stores records until its input ends, or until the first error. It prints:
             begin N     before it touches record N
             done N      if the program does not promise to keep the record
             stored N    if only a power cut of this machine may take the record
             durable N   if nothing may take it

The working directory is local. The test creates the file power-cut there when the machine has lost power. The
last program to end before a shutdown finds the file shutdown.
"""
import itertools
import os
import random
import select
import sys
import time

verb, directory, *arguments = sys.argv[1:]
writers = int(os.environ["WRITERS"])
first = int(os.getenv("FIRST", 0))


def say(word, *numbers):
    for n in numbers:
        os.write(1, f"{word} {n}\n".encode())


def records():
    """Yields the numbers of new records. The pauses between them save processor time.

    The input "wake" ends a pause, and "hurry" also leaves out the next ones. Without input the pauses grow: the test
    is then waiting for another writer, which on a slow machine might never get SQLite's unfair lock.
    """
    heard, hurry = time.monotonic(), False
    for n in itertools.count(first, writers):
        say("begin", n)
        yield n
        silence = time.monotonic() - heard
        if os.environ["IDLE"] == "true":
            pause = 6
        elif hurry and silence < 0.5:
            pause = 0.01
        else:
            pause = random.uniform(0, max(1.5, silence / 2))
        if select.select([0], [], [], pause)[0]:
            words = os.read(0, 1000)
            if not words:
                return
            heard, hurry = time.monotonic(), b"hurry" in words


def body(n):
    """The text of a record. Some are too large to travel in the drive's log."""
    return random.Random(n).randbytes((20, 300, 100, 2500, 50, 700, 20000)[n % 7]).hex()


def one_in(n):
    return random.randrange(n) == 0


def fsync(path):
    fd = os.open(path, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


def main(create, work, check):
    random.seed(first)
    if verb == "check":
        print(*check())
    else:
        {"create": create, "work": work}[verb]()
