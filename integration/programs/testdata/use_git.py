"""git. A record is a commit.

By default git syncs neither loose objects nor branches, so a power cut can break its newest commits on any disk. The
script therefore syncs the repository now and then. After a power cut, and only then, it goes back to that commit.
"""
import os
import shutil
import subprocess
import sys
import tempfile
import zlib
from pathlib import Path

from driver import body, directory, fsync, main, one_in, records, say

FILES = 5
GIT = ["git", "-C", directory, "-c", "user.name=Ann", "-c", "user.email=ann@example.org"]
repository = Path(directory, ".git")
synced, power_cut = Path("synced"), Path("power-cut")


def git(*args):
    """Ends at the first complaint, because git retries an unreadable directory for ever."""
    with tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen([*GIT, *args], stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.PIPE)
        complaint = process.stderr.readline()
        if complaint or process.wait() != 0:
            sys.exit(f"git {args}: {complaint}")
        output.seek(0)
        return output.read()


def sync(folder):
    for entry in list(os.scandir(folder)):
        (sync if entry.is_dir() else fsync)(entry.path)
    fsync(folder)


def save():
    sync(repository)
    Path("next").write_text(git("rev-parse", "HEAD"))
    os.rename("next", synced)


def go_back():
    for loose in repository.glob("objects/??/*"):
        try:
            zlib.decompress(loose.read_bytes())
        except zlib.error:
            loose.unlink()
    (repository / "refs/heads/main").write_text(synced.read_text())
    (repository / "index").unlink(missing_ok=True)
    shutil.rmtree(repository / "logs", ignore_errors=True)
    git("read-tree", "HEAD")
    git("prune")
    save()


def create():
    git("init", "--initial-branch=main", "--template=")
    git("commit", "--allow-empty", "--allow-empty-message", "-m", "")
    save()


def work():
    for lock in repository.rglob("*.lock"):  # as git advises after a crash
        lock.unlink()
    if power_cut.exists():
        go_back()
        power_cut.unlink()
    unsynced = []
    for n in records():
        Path(directory, str(n % FILES)).write_text(body(n))
        git("add", str(n % FILES))
        git("commit", "-m", str(n))
        say("stored", n)
        unsynced.append(n)
        if one_in(4):
            save()
            say("durable", *unsynced)
            unsynced = []
            if one_in(2):
                git("repack", "-adq")


def check():
    git("fsck", "--full", "--strict")
    for line in git("log", "--min-parents=1", "--format=%H %s").splitlines():
        commit, n = line.split()
        assert git("show", f"{commit}:{int(n) % FILES}") == body(int(n)), f"record {n} has changed"
        yield n


main(create, work, check)
