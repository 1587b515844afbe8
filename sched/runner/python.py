# The first lines of every python3 program that the runner starts. They read what to run from descriptor 3, give it the
# names that package sched/runner/script documents, and tell its end to descriptor 4.
def _start():
    # Imports are most of a short program's time: json alone, with its regular expressions, takes as long as python3 to
    # start. Its core in C does without them; everything else is imported where it is needed.
    import sys
    del sys.path[0]  # the working directory, whose files must not replace the modules that are imported here
    import binascii, builtins, math, os, resource, site, time
    from _thread import allocate_lock

    try:
        import _json
        scan = _json.make_scanner(type("", (), dict(strict=True, object_hook=None, object_pairs_hook=None, parse_float=float,
                                                    parse_int=int, parse_constant=float, memo={})))
        loads = lambda line: scan(line, 0)[0]
        loads("[1]")

        def dumps(x):
            def default(o):
                raise TypeError("Object of type %s is not JSON serializable" % type(o).__name__)
            encode = _json.make_encoder({}, default, _json.encode_basestring_ascii, None, ":", ",", False, False, False)
            return "".join(encode(x, 0))
        dumps([1])
    except Exception:  # another python3 than these were written for
        from json import dumps, loads

    reader, writer, lock = open(3, encoding="utf-8"), open(4, "wb", buffering=0), allocate_lock()
    module_type = type(sys)

    class Later(module_type):
        def __getattr__(self, name):
            import json
            return getattr(json, name)

    def tell(message):
        writer.write(dumps(message).encode() + b"\n")

    run = loads(reader.readline())["run"]
    sys.path += site.getsitepackages()
    system_path, pid = sys.path[:], os.getpid()
    site.setquit()
    site.sethelper()
    site.setcopyright()

    def call(name, parameters):
        def ask(*args, **named):
            if len(args) > len(parameters) or set(named) - set(parameters[len(args):]):
                raise TypeError("%s takes (%s)" % (name, ", ".join(parameters)))
            with lock:
                tell({"call": {"name": name, "args": dict(zip(parameters, args), **named)}})
                answer = loads(reader.readline())["answer"]
            if "err" in answer:
                raise RuntimeError(name + ": " + answer["err"])
            return answer.get("result")
        return ask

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
        m = module_type(name)
        m.__dict__.update(members)
        return m

    class Main(module_type):
        # The start methods spawn and forkserver of multiprocessing read the program from the file of its module.
        # A program that was sent here has no file, so this property makes one. The variable __file__ stays the name.
        @property
        def __file__(self):
            name = vars(self).get("__file__", run["name"])
            if name != run["name"] or os.path.exists(name):
                return name
            copy = "/tmp/.program/" + os.path.basename(name)
            if not os.path.exists(copy):
                os.makedirs(os.path.dirname(copy), exist_ok=True)
                with open(copy, "wb") as f:
                    f.write(source)
            return copy

        @__file__.setter
        def __file__(self, name):
            vars(self)["__file__"] = name

    def is_pure():
        errors, sys.stderr = sys.stderr, None  # the parser's warnings appear when the program itself is compiled
        try:
            checker = {}
            exec(run["checker"], checker)
            return checker["is_pure"](source, run["function"])
        except Exception:  # such as a SyntaxError, which the run will report
            return False
        finally:
            sys.stderr = errors

    def explain(e):
        frames = e.__traceback__
        while frames and frames.tb_frame.f_code.co_filename == "<string>":
            frames = frames.tb_next
        if sys.excepthook is not sys.__excepthook__:
            sys.excepthook(type(e), e, frames)
            return ""
        own_path, sys.path = sys.path, system_path
        import linecache, traceback
        source_lines = source.decode("utf-8", "replace").splitlines(True)
        linecache.cache[run["name"]] = (len(source), None, source_lines, run["name"])
        lines = traceback.format_exception(type(e), e, frames)
        sys.path = own_path
        return "".join(lines)[-16384:]

    # The call of a function must not run the block for "__main__". multiprocessing loads a program under this other
    # name for the same reason, so its processes find the program's functions.
    program = Main("__mp_main__" if run.get("function") else "__main__")
    sys.modules["__main__"] = sys.modules[program.__name__] = program
    names = program.__dict__
    names.update(__annotations__={}, __builtins__=builtins, __file__=run["name"], __cached__=None)
    library = builtins.__dict__  # not among the program's own names, which it may list
    modules = {}
    for name, parameters in run["calls"].items():
        inside, _, member = name.rpartition(".")
        if inside:
            modules.setdefault(inside, {})[member] = call(name, parameters)
        else:
            library[name] = call(name, parameters)
    for name, members in modules.items():
        library[name] = module(name, **members)
    library.update(
        json=Later("json"), math=math, time=time, restored=run.get("restored"),
        hashing=module("hashing", crc32=lambda x: binascii.crc32(text(x)), sha256=digest("sha256"), sha1=digest("sha1"),
                       md5=digest("md5")),
        files=module("files", read=read, write=put("w"), append=put("a"), list=lambda name=".": sorted(os.listdir(name)),
                     exists=os.path.exists, size=os.path.getsize, mkdir=lambda name: os.makedirs(name, exist_ok=True),
                     remove=remove, rename=os.rename))

    # What a program allocates beyond its limit is an error of its own, with a traceback, before the kernel has to kill it.
    resource.setrlimit(resource.RLIMIT_DATA, (run["memory"],) * 2)
    sys.stdout.reconfigure(line_buffering=True)
    sys.argv = [run["name"]] + (run.get("command") or [])
    source = binascii.a2b_base64(run["program"])
    done = {"end": "exited", "same": "checker" in run and is_pure()}
    sys.path.insert(0, os.getcwd())
    try:
        exec(compile(source, run["name"], "exec"), names)
        if run.get("function"):
            if not callable(names.get(run["function"])):
                raise NameError("%s: no function %s" % (run["name"], run["function"]))
            done["result"] = names[run["function"]](*run.get("args", []))
            dumps(done)
    except SystemExit as e:
        code = e.code
        if code is not None and not isinstance(code, int):
            done["err"], code = str(code), 1
        done["exit_code"] = (code or 0) & 255
    except BaseException as e:
        done = {"end": "exited", "exit_code": 1}
        if isinstance(e, MemoryError):
            done["end"] = "memory"
        if isinstance(e, KeyboardInterrupt):
            done["exit_code"] = 130
        done["err"] = explain(e)
    if "threading" in sys.modules:
        sys.modules["threading"]._shutdown()  # waits for the program's threads, as python3 does
    if "atexit" in sys.modules:
        sys.modules["atexit"]._run_exitfuncs()
    if os.getpid() == pid:
        tell({"done": done})
    elif done.get("err"):  # the end of a forked child is not the end of the task
        print(done["err"].rstrip("\n"), file=sys.stderr)
    reader.buffer.raw.close()  # a daemon thread that waits for an answer holds the buffer's lock
    writer.close()
    return done.get("exit_code", 0)


# python3 ends in its usual way, in which it calls __del__, and writes the files that the program has left open.
raise SystemExit(_start())
