#!/usr/bin/env python3
"""A client for the JSON protocol of dfs, in one file and for Python 3.6 and later. docs/json-protocol.md has examples.

    import dfs
    with dfs.Client() as cluster:
        cluster.set("color", "blue")
        print(cluster.run("def main(x):\\n    return x * x\\n", "main", 5))

As a program it takes a command: cpu, set-mem, get-mem, put-file, get-file, history or status.
"""
import argparse
import base64
import contextlib
import json
import os
import re
import socket
import struct
import sys

try:
    import fcntl
except ImportError:  # Windows
    fcntl = None


FIRST_MAX = 64 << 10  # bytes of a message before the cluster knows the token


class Error(Exception):
    """What the cluster refused. kind is for programs, next is a step to try."""

    def __init__(self, answer):
        super().__init__(answer["error"])
        self.kind, self.next = answer["kind"], answer.get("next", "")


def service_data(units, target):
    """Returns the data directory that an enabled service in a directory of systemd names, or None."""
    if not os.path.lexists(os.path.join(units, target + ".wants/dfsd.service")):
        return None
    try:
        with open(os.path.join(units, "dfsd.service"), "rb") as file:
            named = re.search(r'^RequiresMountsFor=("?)(.*)\1$', os.fsdecode(file.read()), re.MULTILINE)
    except OSError:  # the unit of a package names the usual directory
        return None
    return named and re.sub(r"\\(.)", r"\1", named.group(2)).replace("%%", "%")


def data_directories():
    """Returns the places in which this machine's peer may be, the user's own first."""
    if os.environ.get("DFS_DATA"):
        return [os.environ["DFS_DATA"]]
    home = os.environ.get("XDG_DATA_HOME") or os.path.expanduser("~/.local/share")
    config = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    places = [home + "/dfs", service_data(config + "/systemd/user", "default.target"),
              service_data("/etc/systemd/system", "multi-user.target"), "/var/lib/dfs"]
    return [place for place in places if place]


def read_token():
    """Returns the token of this machine's peer, "" if there is none: the port may be open to all."""
    for place in data_directories():
        try:
            with open(os.path.join(place, "plane.token")) as file:
                return file.read().strip()
        except OSError:
            pass
    return ""


def control_plane_runs(data):
    """Reports whether the control plane of a data directory holds its lock. On Windows the answer is always yes."""
    if fcntl is None:
        return True
    with open(os.path.join(data, "plane.lock")) as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def find_address():
    """Returns HOST:PORT from DFS_PLANE, else that of the peer in DFS_DATA, else the usual one."""
    if os.environ.get("DFS_PLANE"):
        return os.environ["DFS_PLANE"]
    data = os.environ.get("DFS_DATA")
    if not data:
        return "127.0.0.1:9000"

    # The token goes to this address. Anybody may listen on another port, or on that of a peer that was killed.
    try:
        if control_plane_runs(data):
            with open(os.path.join(data, "plane.addr")) as file:
                return file.read().strip()
    except FileNotFoundError:
        pass
    raise ConnectionRefusedError("no running peer names its port in %s: start the peer of DFS_DATA, "
                                 "or set DFS_PLANE=HOST:PORT" % os.path.join(data, "plane.addr"))


class Client:
    """A connection. What it holds is given back when it ends. One thread at a time may use it."""

    def __init__(self, address=None, token=None):
        address = address or find_address()
        host, _, port = address.rpartition(":")
        self.token = read_token() if token is None else token
        self.connection = socket.create_connection((host.strip("[]"), int(port)))
        self.known = False  # the cluster has accepted a message, and so the token

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def ask(self, kind, **fields):
        """Sends a message of any type and returns its answer."""
        text = json.dumps({"type": kind, "token": self.token, **fields}).encode()
        if len(text) > FIRST_MAX and not self.known:
            self.ask("GET_MEM", key="login")  # any small message shows the token
        self.connection.sendall(struct.pack(">I", len(text)) + text)
        answer = json.loads(self._read(struct.unpack(">I", self._read(4))[0]))
        if answer["type"] == "ERROR":
            raise Error(answer)
        self.known = True
        return answer

    def _read(self, size):
        data = bytearray()
        while len(data) < size:
            part = self.connection.recv(min(size - len(data), 1 << 20))
            if not part:
                raise ConnectionError("the cluster has closed the connection")
            data += part
        return bytes(data)

    def run(self, program, function=None, *args, **more):
        """Runs a program and returns what its function returned, or what it printed."""
        answer = self.ask("CPU_TASK", program=program, function=function, args=list(args), **more)
        if answer["state"] not in ("done", "pending"):
            reason = "\n".join([answer["error"], *answer.get("stderr", "").splitlines()])
            raise Error({"error": reason, "kind": answer["state"], "next": "dfsctl task info " + answer["id"]})
        return answer["output"] if "output" in answer else answer.get("result", answer["id"])

    def set(self, key, value):
        self.ask("SET_MEM", key=key, value=value)

    def get(self, key, default=None):
        answer = self.ask("GET_MEM", key=key)
        return answer["value"] if answer["found"] else default

    def put_file(self, path, data):
        self.ask("PUT_FILE", path=path, data=base64.b64encode(data).decode())

    def get_file(self, path):
        return base64.b64decode(self.ask("GET_FILE", path=path)["data"])

    def send(self, queue, message):
        self.ask("SEND_MESSAGE", queue=queue, message=message)

    def receive(self, queue, timeout=0):
        """Returns the next message, None if there is none within timeout seconds."""
        return self.ask("RECEIVE_MESSAGE", queue=queue, timeout=timeout)["message"]

    @contextlib.contextmanager
    def hold(self, semaphore, timeout=0):
        """with client.hold("printer"): ... holds a permit; 0 seconds wait for ever."""
        grant = self.ask("WAIT_SEMAPHORE", name=semaphore, timeout=timeout)["grant"]
        try:
            yield grant
        finally:
            self.ask("SIGNAL_SEMAPHORE", name=semaphore, grant=grant)


def value(text):
    """JSON if the text is that, else the text."""
    try:
        return json.loads(text)
    except ValueError:
        return text


def show(answer):
    """Prints what a program wrote, or the result of its function. Returns its exit code, like dfsctl run."""
    sys.stderr.write(answer.get("stderr", ""))
    code = answer["exit_code"] or 0
    if answer["error"] and answer["error"] != "exited with code %d" % code:
        print(answer["error"].rstrip("\n"), file=sys.stderr)
    if "output" in answer:
        sys.stdout.write(answer["output"] or "")
    elif answer["state"] == "done":
        result = answer["result"]
        print(result if isinstance(result, str) else json.dumps(result))
    if answer["state"] == "done":
        return 0
    if answer["state"] == "cancelled":
        return 130
    return code if 0 < code < 256 else 1


def make_parser():
    """Each argument of a command can be given by its place, or by its flag."""
    parser = argparse.ArgumentParser(prog="dfs.py", description="ask a dfs cluster")
    parser.add_argument("--address", help="HOST:PORT (default: $DFS_PLANE, the port of $DFS_DATA, or 127.0.0.1:9000)")
    parser.add_argument("--host", help="in place of --address (default with --port: 127.0.0.1)")
    parser.add_argument("--port", type=int, help="in place of --address (default with --host: 9000)")
    commands = parser.add_subparsers(dest="command", metavar="COMMAND")
    commands.required = True  # Python 3.6 takes no argument for that

    def add(name, text, *places):
        command = commands.add_parser(name, help=text)
        for flag, shown, about in places:
            command.add_argument("--" + flag, metavar=shown, help=about)
            command.add_argument("placed_" + flag, metavar=shown, nargs="?", help="the same as --" + flag)
        command.set_defaults(refuse=command.error)
        return command

    cpu = add("cpu", "run a program on the least loaded machine")
    cpu.add_argument("words", metavar="FILE [FUNCTION [ARG...]]", nargs="*", help="each ARG is JSON or text")
    cpu.add_argument("--program", metavar="SOURCE", help="source text, in place of FILE")
    cpu.add_argument("--function", help="call this function (default with --args: main)")
    cpu.add_argument("--args", metavar="ARG", nargs="+", help="one JSON array, or an ARG for each argument")
    cpu.add_argument("--priority", type=int, default=0, help="higher runs first")
    cpu.add_argument("--retries", type=int, default=0, help="further attempts after a failure")
    cpu.add_argument("--confidential", action="store_true", help="run on this peer only, hidden from the others")

    key = ("key", "KEY", "name of the key")
    path = ("filename", "PATH", "file on the drive")
    add("set-mem", "set a key", key, ("value", "VALUE", "JSON or text"))
    add("get-mem", "print a key's value as JSON", key)
    add("put-file", "copy a file to the drive", ("filepath", "FILE", "local file"), path)
    add("get-file", "copy a file from the drive", path, ("save", "FILE", "local file (default: -, standard output)"))
    add("history", "print the newest tasks that have ended").add_argument("--limit", type=int, help="default: 100")
    add("status", "print what the cluster does")
    return parser


def argument(given, flag, default=None):
    """Returns an argument that was given by its place or by its flag. Without a default it is required."""
    texts = [text for text in (getattr(given, flag), getattr(given, "placed_" + flag)) if text is not None]
    if len(texts) > 1 or (not texts and default is None):
        given.refuse("give --%s once, as a flag or by its place" % flag)
    return texts[0] if texts else default


def task_fields(given):
    """Returns the fields of the CPU_TASK that the command cpu describes."""
    if bool(given.words) == (given.program is not None):
        given.refuse("give either a FILE or --program")
    if (given.words[1:] and given.function) or (given.words[2:] and given.args):
        given.refuse("give the function and its arguments once, as flags or by their places")

    program = given.program
    if given.words:
        with open(given.words[0], encoding="utf-8") as file:
            program = file.read()

    args = [value(word) for word in given.args or given.words[2:]]
    if given.args and len(args) == 1 and given.args[0].lstrip().startswith("["):
        if not isinstance(args[0], list):
            given.refuse("--args is no JSON array, such as '[5, \"five\"]'")
        args = args[0]

    function = given.words[1] if given.words[1:] else given.function
    if given.args and not function:
        function = "main"
    return dict(
        program=program,
        function=function,
        args=args,
        priority=given.priority,
        max_retries=given.retries,
        confidential=given.confidential,
    )


def run_command(given, client):
    """Carries out a command, and returns its exit code."""
    if given.command == "cpu":
        return show(client.ask("CPU_TASK", **task_fields(given)))

    if given.command == "set-mem":
        client.set(argument(given, "key"), value(argument(given, "value")))
    elif given.command == "get-mem":
        print(json.dumps(client.get(argument(given, "key"))))
    elif given.command == "put-file":
        path = argument(given, "filename")
        with open(argument(given, "filepath"), "rb") as file:
            client.put_file(path, file.read())
    elif given.command == "get-file":
        target = argument(given, "save", "-")
        data = client.get_file(argument(given, "filename"))
        if target == "-":
            sys.stdout.buffer.write(data)
        else:
            with open(target, "wb") as file:
                file.write(data)
    elif given.command == "history" and given.limit is not None:
        print(json.dumps(client.ask("HISTORY", limit=given.limit), indent=2))
    else:
        print(json.dumps(client.ask(given.command.upper()), indent=2))
    return 0


def main():
    parser = make_parser()
    given = parser.parse_args()

    address = given.address
    if given.host is not None or given.port is not None:
        if address:
            parser.error("give either --address, or --host and --port")
        address = "%s:%d" % (given.host or "127.0.0.1", 9000 if given.port is None else given.port)

    with Client(address) as client:
        return run_command(given, client)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Error, OSError) as error:
        sys.exit("dfs.py: %s%s" % (error, "\n" + error.next if getattr(error, "next", "") else ""))
