# The prelude of every Python script that the runner starts, and of the script's workers. It runs a copy of the script
# as if that were the original file. It has a namespace of its own, in which PRELUDE is this text.
#
# A script without a #! line also talks with the runner: it reads its order from descriptor 3, gets the names that
# package sched/runner/script documents, and tells its end to descriptor 4.
#
# Imports are most of a short program's time, so most modules are imported where they are needed.
import sys

usual_path = sys.path[:1] == [""]  # the options -I and -P turn it off
if usual_path:
    del sys.path[0]  # the working directory, whose files must not replace the modules that are imported here
system_path = sys.path[:]

import _thread, binascii, builtins, fcntl, math, os, time

Module = type(sys)
FROM_RUNNER, TO_RUNNER = 3, 4
system_hook = sys.excepthook  # Ubuntu's sitecustomize sets one

try:  # json, with its regular expressions, takes as long as python3 to start; its core in C does without them
    import _json
    scan = _json.make_scanner(type("", (), dict(strict=True, object_hook=None, object_pairs_hook=None,
                                                parse_float=float, parse_int=int, parse_constant=float, memo={})))

    def loads(line):
        return scan(line, 0)[0]

    def dumps(x):
        def default(o):
            raise TypeError("Object of type %s is not JSON serializable" % type(o).__name__)
        encode = _json.make_encoder({}, default, _json.encode_basestring_ascii, None, ":", ",", False, False, False)
        return "".join(encode(x, 0))
    loads(dumps([1]))
except Exception:  # another python3 than these were written for
    from json import dumps, loads


def identify_pipes():
    """The result changes if the script closes these descriptors. Their numbers may then belong to its own files."""
    try:
        return [[info.st_dev, info.st_ino] for info in map(os.fstat, (FROM_RUNNER, TO_RUNNER))]
    except OSError:
        return None


CLOSED = "the script has closed descriptor 3 or 4, by which it talks with dfs"


class Runner:
    """The pipes to the runner. All threads and workers of the script share them."""

    def __init__(self, pipes):
        self.pipes = pipes
        self.new_lock()
        os.register_at_fork(after_in_child=self.new_lock)

    def new_lock(self):
        self.lock = _thread.allocate_lock()

    def is_open(self):
        return identify_pipes() == self.pipes

    def tell(self, message):
        line = memoryview(dumps(message).encode() + b"\n")
        while line:
            line = line[os.write(TO_RUNNER, line):]

    def hear(self, start):
        """Returns the message that begins with start. Earlier lines were for callers that have been interrupted."""
        line = b""
        while not line.startswith(start):
            pieces = [b""]
            while not pieces[-1].endswith(b"\n"):
                pieces.append(os.read(FROM_RUNNER, 1 << 16))
                if not pieces[-1]:
                    raise RuntimeError("the task has ended")
            line = b"".join(pieces).splitlines()[-1]
        return loads(line.decode())

    def function(self, name, parameters):
        def ask(*args, **named):
            if len(args) > len(parameters) or set(named) - set(parameters[len(args):]):
                raise TypeError("%s takes (%s)" % (name, ", ".join(parameters)))
            if not self.is_open():
                raise RuntimeError(name + ": " + CLOSED)
            call = {"id": os.urandom(8).hex(), "name": name, "args": dict(zip(parameters, args), **named)}
            with self.lock:
                try:
                    fcntl.lockf(TO_RUNNER, fcntl.LOCK_EX)
                    self.tell({"call": call})
                    answer = self.hear(b'{"answer":{"id":"%s"' % call["id"].encode())["answer"]
                finally:
                    fcntl.lockf(TO_RUNNER, fcntl.LOCK_UN)
            if "err" in answer:
                raise RuntimeError(name + ": " + answer["err"])
            return answer.get("result")
        return ask


def add_library(runner, run):
    class Later(Module):
        def __getattr__(self, name):
            import json
            return getattr(json, name)

    def text(x):
        return x.encode() if isinstance(x, str) else x

    def digest(kind):
        def sum(x):
            import hashlib
            return hashlib.new(kind, text(x)).hexdigest()
        return sum

    def read(name):
        with open(name, encoding="utf-8", errors="surrogateescape", newline="") as f:
            return f.read()

    def put(mode):
        def write(name, text):
            if isinstance(text, bytes):
                text = text.decode("utf-8", "surrogateescape")
            with open(name, mode, encoding="utf-8", errors="surrogateescape", newline="") as f:
                f.write(text)
        return write

    def remove(name):
        os.rmdir(name) if os.path.isdir(name) and not os.path.islink(name) else os.remove(name)

    def module(name, **members):
        m = Module(name)
        m.__dict__.update(members)
        return m

    library = builtins.__dict__  # not among the program's own names, which it may list
    modules = {}
    for name, parameters in run["calls"].items():
        inside, _, member = name.rpartition(".")
        if inside:
            modules.setdefault(inside, {})[member] = runner.function(name, parameters)
        else:
            library[name] = runner.function(name, parameters)
    for name, members in modules.items():
        library[name] = module(name, **members)
    library.update(
        json=Later("json"), math=math, time=time, restored=run.get("restored"),
        hashing=module("hashing", crc32=lambda x: binascii.crc32(text(x)), sha256=digest("sha256"), sha1=digest("sha1"),
                       md5=digest("md5")),
        files=module("files", read=read, write=put("w"), append=put("a"), exists=os.path.exists, size=os.path.getsize,
                     list=lambda name=".": sorted(os.listdir(name)), remove=remove, rename=os.rename,
                     mkdir=lambda name: os.makedirs(name, exist_ok=True)))
    if sys.stdout:
        sys.stdout.reconfigure(line_buffering=True)


class Script:
    """The script has the text of the file copy, and file as its __file__. run is the runner's order, or empty."""

    def __init__(self, copy, file, run):
        self.copy, self.file, self.run = copy, file, run
        with open(copy, "rb") as f:
            self.source = f.read()

    def load(self, name):
        """Runs the top level as the main module, and returns its names."""
        class WithoutFile(Module):  # for modules such as inspect; the variable __file__ stays the name
            __file__ = property(lambda _: self.copy, lambda module, file: vars(module).update(__file__=file))

        module = Module(name) if os.path.isabs(self.file) else WithoutFile(name)
        sys.modules["__main__"] = sys.modules[name] = module
        names = vars(module)
        names.update(__builtins__=builtins, __file__=self.file, __cached__=None)
        if sys.version_info < (3, 14):
            names["__annotations__"] = {}
        exec(compile(self.source, self.file, "exec"), names)
        return names

    def is_pure(self):
        errors, sys.stderr = sys.stderr, None  # the parser's warnings appear when the program itself is compiled
        try:
            checker = {}
            exec(self.run["checker"], checker)
            return checker["is_pure"](self.source, self.run["function"])
        except Exception:  # such as a SyntaxError, which the run will report
            return False
        finally:
            sys.stderr = errors

    def explain(self, e):
        frames = e.__traceback__
        while frames and frames.tb_frame.f_globals is globals():
            frames = frames.tb_next
        if sys.excepthook not in (system_hook, sys.__excepthook__):
            sys.excepthook(type(e), e, frames)
            return ""
        own_path, sys.path = sys.path, system_path
        try:
            import linecache, traceback
            lines = self.source.decode("utf-8", "replace").splitlines(True)
            linecache.cache[self.file] = (len(self.source), None, lines, self.file)
            return "".join(traceback.format_exception(type(e), e, frames))[-16384:]
        except Exception:  # no descriptor is left, or the script has its own module with the name of one of these
            sys.__excepthook__(type(e), e.with_traceback(frames), frames)
            return ""
        finally:
            sys.path = own_path


class Workers:
    """Adapts multiprocessing when it is imported. Its methods spawn and forkserver start python3 anew."""

    def __init__(self, script):
        self.script = script
        self.changes = {"multiprocessing.context": self.avoid_server, "multiprocessing.util": self.pass_prelude,
                        "multiprocessing.spawn": self.load_copy}
        for name, change in self.changes.items():
            if name in sys.modules:  # a .pth file has imported it
                change(sys.modules[name])

    def find_spec(self, name, path, target=None):
        if name not in self.changes:
            return None
        from importlib.machinery import PathFinder
        spec = PathFinder.find_spec(name, path, target)
        if spec:
            execute = spec.loader.exec_module

            def execute_and_change(module):
                execute(module)
                if module.__name__ == name:  # the modules of an archive share their loader
                    self.changes[name](module)
            spec.loader.exec_module = execute_and_change
        return spec

    def avoid_server(self, context):
        start = context.ForkServerProcess._Popen

        def start_or_spawn(process):
            try:
                return start(process)
            except PermissionError:  # with the network, a fork server cannot listen in a TMPDIR on the drive
                return context.SpawnProcess._Popen(process)
        context.ForkServerProcess._Popen = staticmethod(start_or_spawn)

    def pass_prelude(self, util):
        start, script = util.spawnv_passfds, self.script
        run = {key: script.run[key] for key in ("calls", "restored", "pipes") if key in script.run}
        call = "exec(PRELUDE); worker(%a, %a, sys.argv.pop())" % (script.copy, script.file)
        prelude, order = "exec(%a, {'PRELUDE': %a}); " % (call, PRELUDE), dumps(run)

        def start_with_prelude(path, args, fds):
            at = args.index("-c") + 1 if "-c" in args else 0
            if at and "resource_tracker import" not in args[at]:
                args = [*args[:at], prelude + args[at], *args[at + 1:], order]
                fds = {*fds, FROM_RUNNER, TO_RUNNER} if run and identify_pipes() == run["pipes"] else fds
            return start(path, args, fds)
        util.spawnv_passfds = start_with_prelude

    def load_copy(self, spawn):
        load_file, script = spawn._fixup_main_from_path, self.script

        def load(path):
            main = sys.modules["__main__"]
            if path not in (script.copy, os.path.normpath(script.file)):
                load_file(path)
            elif main.__name__ != "__mp_main__":  # otherwise the fork server has loaded it
                spawn.old_main_modules.append(main)
                script.load("__mp_main__")
        spawn._fixup_main_from_path = load


def worker(copy, file, order):
    run = loads(order)
    if run:
        add_library(Runner(run["pipes"]), run)
    sys.meta_path.insert(0, Workers(Script(copy, file, run)))


def execute(script):
    """Runs the script, and returns the report of its end."""
    function, done = script.run.get("function"), {"end": "exited"}
    try:
        # The call of a function must not run the block for "__main__". multiprocessing loads a program under this
        # other name for the same reason, so its processes find the program's functions.
        names = script.load("__mp_main__" if function else "__main__")
        if function:
            if not callable(names.get(function)):
                raise NameError("%s: no function %s" % (script.run["name"], function))
            done["result"] = names[function](*script.run.get("args", []))
            dumps(done)
    except SystemExit as e:
        code = e.code
        if code is not None and not isinstance(code, int):
            done["err"], code = str(code), 1
        done["exit_code"] = (code or 0) & 255
    except BaseException as e:
        done = {"end": "memory" if isinstance(e, MemoryError) else "exited",
                "exit_code": 130 if isinstance(e, KeyboardInterrupt) else 1, "err": script.explain(e)}
    return done


def main(talks, copy, path, *arguments):
    """Returns the exit code. path is the place of the original, or empty if the task cannot see that."""
    runner, run, pid = None, {}, os.getpid()
    if talks == "true":
        runner = Runner(identify_pipes())
        run = dict(runner.hear(b'{"run"')["run"], pipes=runner.pipes)
        add_library(runner, run)
    name = path or run.get("name", copy)
    script = Script(copy, os.path.join(os.getcwd(), path) if path else name, run)
    pure = "checker" in run and script.is_pure()
    sys.argv = [name, *arguments]
    sys.meta_path.insert(0, Workers(script))
    if usual_path:
        sys.path.insert(0, os.path.dirname(os.path.realpath(path)) if path else os.getcwd())
        if os.getcwd() not in sys.path:
            sys.path.append(os.getcwd())  # last, so that it hides no module that python3 alone would find

    done = execute(script)
    code = done.get("exit_code", 0)
    if runner and os.getpid() == pid:  # the end of a forked child is not the end of the task
        if "threading" in sys.modules:
            sys.modules["threading"]._shutdown()  # waits for the program's threads, as python3 does
        if "atexit" in sys.modules:
            sys.modules["atexit"]._run_exitfuncs()
        if runner.is_open():
            runner.tell({"done": dict(done, same=pure and code == 0)})
            os.close(TO_RUNNER)  # a call from a __del__ fails, instead of waiting for ever
            return code
        if "result" in done:
            done["err"], code = "the result is lost: " + CLOSED, 1
    if done.get("err"):
        print(done["err"].rstrip("\n"), file=sys.stderr)
    return code
