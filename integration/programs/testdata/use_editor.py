"""An editor. A record is a line of a letter. The argument says how it saves:

vim        Vim has a swap file, renames the letter, and writes a new one.
in-place   The letter stays open, and is written again as a whole.

A second argument gives the kB of a long greeting, so that a synced folder uploads only the changed parts.
"""
import os
import subprocess
from pathlib import Path

from driver import arguments, body, directory, main, records, say

letter = Path(directory, "letter")
GREETING = "Dear Ben," + "".join(f" {n:9}" for n in range(100 * int([*arguments, 0][1]))) + "\n"


def line(n):
    return f"{n} {body(n)}\n"


def work_in_vim():
    for n in records():
        Path("typed").write_text(line(n))
        subprocess.run(["vim", "--clean", "-es", "--cmd", "set backupskip= backupcopy=no updatecount=200",
                        "-c", "$read typed", "-c", "wq", letter], stdin=subprocess.DEVNULL, check=True)
        say("durable", n)


def work_in_place():
    with letter.open("r+") as file:
        text = file.read()
        for n in records():
            text += line(n)
            file.seek(0)
            file.write(text)
            file.flush()
            os.fsync(file)
            say("durable", n)


def create():
    letter.write_text(GREETING)


def check():
    greeting, *lines = letter.read_text().splitlines(keepends=True)
    assert greeting == GREETING, greeting[:100]
    for text in lines:
        n = int(text.split()[0])
        assert text == line(n), f"record {n} has changed"
        yield n


main(create, {"vim": work_in_vim, "in-place": work_in_place}[arguments[0]], check)
