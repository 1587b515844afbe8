"""mv or rsync, as the argument says. A record is a local tree that goes to the drive, named NUMBER-PHOTOS.

Neither program syncs, so the script does that some records later. After a power cut, rsync checks the unsynced trees
once more. No tree is written after that, so a file that gets shorter stays so.
"""
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

from driver import arguments, body, directory, fsync, main, one_in, records, say, writers

tool, = arguments
ALBUM = 100  # photos. They take 16 s on 10 Mbit/s, which is longer than a stop waits
unsynced, power_cut, shutdown = Path("unsynced"), Path("power-cut"), Path("shutdown")


def number(name):
    return int(name.split("-")[0])


def contents(name):
    n, photos = map(int, name.split("-"))
    for i in range(3):
        yield f"letter{i}", body(n + i).encode()
    for i in range(photos):
        yield f"photos/{i}", random.Random(f"{n} {i}").randbytes(200_000)


def send(name):
    shutil.rmtree("source", ignore_errors=True)
    source = Path("source", name)
    (source / "photos").mkdir(parents=True)
    for path, content in contents(name):
        (source / path).write_bytes(content)
        os.utime(source / path, (1e9, 1e9))  # a second rsync must find the same times
    subprocess.check_call([*{"mv": ["mv"], "rsync": ["rsync", "-a"]}[tool], source, directory])
    (unsynced / name).touch()
    say("stored", number(name))


def save():
    for mark in list(unsynced.iterdir()):
        for path, _ in contents(mark.name):
            fsync(Path(directory, mark.name, path))
        say("durable", number(mark.name))
        mark.unlink()


def work():
    if power_cut.exists():
        for mark in list(unsynced.iterdir()):
            if tool == "rsync":
                send(mark.name)
            else:
                mark.unlink()
        power_cut.unlink()
    for n in records():
        if one_in(4):
            save()
        send(f"{n}-{n % 2}")
    if shutdown.exists():
        say("begin", n + writers)
        send(f"{n + writers}-{ALBUM}")
        subprocess.check_call(["sync", "-f", directory])


def check():
    for tree in Path(directory).iterdir():
        bad = [path for path, content in contents(tree.name)
               if not (tree / path).exists() or (tree / path).read_bytes() != content]
        if bad:
            print(f"{tree.name} lacks {len(bad)} files or their bytes, such as {bad[0]}", file=sys.stderr)
        else:
            yield number(tree.name)


main(unsynced.mkdir, work, check)
