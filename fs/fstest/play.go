package fstest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"dfs/net/fault"
)

// systemCalls are the system calls that the file system itself decides. Paths have the form of the scripts.
type systemCalls interface {
	open(path string, flags []string, mode uint32) (openFile, error)
	mkdir(path string, mode uint32) error
	mknod(path, kind string, mode, dev uint32) error
	link(old, path string) error
	symlink(target, path string) error
	readlink(path string) (string, error)
	unlink(path string) error
	rmdir(path string) error
	rename(old, path string, flags []string) error
	truncate(path string, size int64) error
	chmod(path string, mode uint32) error
	chown(path string, uid, gid int64) error // -1 changes nothing
	utimens(path string, atime, mtime timeArg) error
	stat(path string, follow bool) (statResult, error)
	list(path string) ([]string, error)
	tick(after time.Time) // returns when later changes get later timestamps
}

// openFile is one open file.
type openFile interface {
	pread(n int, off int64) ([]byte, error)
	pwrite(p []byte, off int64) (int, error)
	write(p []byte) (int, error)
	truncate(size int64) error
	stat() (statResult, error)
	sync() error
	seek(off int64, whence string) (int64, error)
	close() error
}

// statResult is the result of a stat.
type statResult struct {
	kind                       string // file dir link fifo socket char block
	mode                       uint32
	nlink                      uint64
	uid, gid                   uint32
	rdev                       uint64
	size                       int64
	blocks                     uint64
	ino                        uint64
	atime, mtime, ctime, btime time.Time
}

// timeArg is a time to set.
type timeArg struct {
	at        time.Time
	now, omit bool
}

func (r statResult) fields() map[string]string {
	return map[string]string{
		"type": r.kind, "mode": fmt.Sprintf("%04o", r.mode), "nlink": fmt.Sprint(r.nlink), "uid": fmt.Sprint(r.uid),
		"gid": fmt.Sprint(r.gid), "rdev": fmt.Sprint(r.rdev), "size": fmt.Sprint(r.size),
		"blocks": fmt.Sprint(r.blocks),
		"ino":    fmt.Sprint(r.ino), "atime": stampText(r.atime), "mtime": stampText(r.mtime),
		"ctime": stampText(r.ctime), "btime": stampText(r.btime),
	}
}

func stampText(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }

// scriptRunner runs scripts on one system.
type scriptRunner struct {
	systemCalls
	switchUser  func(ids []uint32) (back func(), err error) // changes the user; nil if that is not supported
	extraVerbs  map[string]scriptVerb                       // verbs of this system, in addition to the common ones
	files       map[string]openFile
	notedValues map[string]string
	maps        map[string][]byte // memory mappings
}

// scriptVerb is a call of a script. It returns nothing, a string, bytes, or named values.
type scriptVerb struct {
	minArgs int // minimum number of arguments
	call    func(p *scriptRunner, a []string) (any, error)
}

// verbs are the calls that every system has. verbs_linux.go has those that need a kernel.
var verbs = map[string]scriptVerb{
	// Names.
	"mkdir": {1, func(p *scriptRunner, a []string) (any, error) { return nil, p.mkdir(a[0], octalArg(a, 1, 0o755)) }},
	"mknod": {2, func(p *scriptRunner, a []string) (any, error) {
		return nil, p.mknod(a[0], a[1], octalArg(a, 2, 0o644), uint32Arg(a, 3))
	}},
	"link":     {2, func(p *scriptRunner, a []string) (any, error) { return nil, p.link(a[0], a[1]) }},
	"linkmany": {3, callLinkmany},
	"symlink":  {2, func(p *scriptRunner, a []string) (any, error) { return nil, p.symlink(a[0], a[1]) }},
	"readlink": {1, func(p *scriptRunner, a []string) (any, error) { return p.readlink(a[0]) }},
	"unlink":   {1, func(p *scriptRunner, a []string) (any, error) { return nil, p.unlink(a[0]) }},
	"rmdir":    {1, func(p *scriptRunner, a []string) (any, error) { return nil, p.rmdir(a[0]) }},
	"rename":   {2, callRename},
	"list": {1, func(p *scriptRunner, a []string) (any, error) {
		names, err := p.list(a[0])
		slices.Sort(names)
		return strings.Join(names, " "), err
	}},
	// Attributes.
	"stat": {1, func(p *scriptRunner, a []string) (any, error) {
		st, err := p.stat(a[0], true)
		return st.fields(), err
	}},
	"lstat": {1, func(p *scriptRunner, a []string) (any, error) {
		st, err := p.stat(a[0], false)
		return st.fields(), err
	}},
	"same":  {2, callSame},
	"chmod": {2, func(p *scriptRunner, a []string) (any, error) { return nil, p.chmod(a[0], octalArg(a, 1, 0)) }},
	"chown": {3, func(p *scriptRunner, a []string) (any, error) {
		return nil, p.chown(a[0], intArg(a, 1), intArg(a, 2))
	}},
	"truncate": {2, func(p *scriptRunner, a []string) (any, error) { return nil, p.truncate(a[0], intArg(a, 1)) }},
	"utimens": {3, func(p *scriptRunner, a []string) (any, error) {
		return nil, p.utimens(a[0], parseTimeArg(a[1]), parseTimeArg(a[2]))
	}},
	"tick":  {0, func(p *scriptRunner, _ []string) (any, error) { p.tick(time.Now()); return nil, nil }},
	"note":  {3, callNote},
	"noted": {3, callNoted},
	// Whole files.
	"write": {2, callWrite},
	"read":  {1, callRead},
	"part":  {3, callPart},
	// Open files: open NAME PATH FLAGS [MODE].
	"open": {3, callOpen},
	"close": {1, func(p *scriptRunner, a []string) (any, error) {
		f, err := p.file(a[0])
		if err != nil {
			return nil, err
		}
		delete(p.files, a[0])
		return nil, f.close()
	}},
	"pread": {3, onFile(func(f openFile, a []string) (any, error) { return f.pread(int(intArg(a, 1)), intArg(a, 2)) })},
	"pwrite": {3, onFile(func(f openFile, a []string) (any, error) {
		n, err := f.pwrite(expandData(a[1]), intArg(a, 2))
		return writeResult(n, len(expandData(a[1])), err)
	})},
	"put": {2, onFile(func(f openFile, a []string) (any, error) { // write(2)
		n, err := f.write(expandData(a[1]))
		return writeResult(n, len(expandData(a[1])), err)
	})},
	"ftruncate": {2, onFile(func(f openFile, a []string) (any, error) { return nil, f.truncate(intArg(a, 1)) })},
	"fsync":     {1, onFile(func(f openFile, a []string) (any, error) { return nil, f.sync() })},
	"fstat": {1, onFile(func(f openFile, a []string) (any, error) {
		st, err := f.stat()
		return st.fields(), err
	})},
	"lseek": {3, onFile(func(f openFile, a []string) (any, error) {
		at, err := f.seek(intArg(a, 1), a[2])
		return fmt.Sprint(at), err
	})},
}

// errUsage returns the error for an invalid script.
func errUsage(format string, args ...any) error { return fmt.Errorf("script: "+format, args...) }

func intArg(args []string, i int) int64 {
	if i >= len(args) {
		return 0
	}
	n, err := strconv.ParseInt(args[i], 0, 64)
	if err != nil {
		panic(errUsage("%v", err))
	}
	return n
}

func uint32Arg(args []string, i int) uint32 { return uint32(intArg(args, i)) }

func octalArg(args []string, i int, otherwise uint32) uint32 {
	if i >= len(args) {
		return otherwise
	}
	n, err := strconv.ParseUint(args[i], 8, 32)
	if err != nil {
		panic(errUsage("%v", err))
	}
	return uint32(n)
}

// parseTimeArg parses "now", "omit", or seconds.nanoseconds.
func parseTimeArg(word string) timeArg {
	if word == "now" || word == "omit" {
		return timeArg{now: word == "now", omit: word == "omit"}
	}
	sec, frac, _ := strings.Cut(word, ".")
	s, err := strconv.ParseInt(sec, 10, 64)
	ns, fracErr := strconv.ParseInt((frac + "000000000")[:9], 10, 64)
	if err = errors.Join(err, fracErr); err != nil {
		panic(errUsage("%v", err))
	}
	return timeArg{at: time.Unix(s, ns)}
}

func writeResult(n, total int, err error) (any, error) {
	if err == nil && n < total {
		return fmt.Sprint(n), nil
	}
	return nil, err
}

func (r *scriptRunner) file(name string) (openFile, error) {
	f := r.files[name]
	if f == nil {
		return nil, errUsage("%s is not open", name)
	}
	return f, nil
}

func onFile(fn func(f openFile, args []string) (any, error)) func(*scriptRunner, []string) (any, error) {
	return func(r *scriptRunner, args []string) (any, error) {
		f, err := r.file(args[0])
		if err != nil {
			return nil, err
		}
		return fn(f, args)
	}
}

func callOpen(r *scriptRunner, args []string) (any, error) {
	f, err := r.open(args[1], strings.Split(args[2], ","), octalArg(args, 3, 0o644))
	if err == nil {
		r.files[args[0]] = f
	}
	return nil, err
}

func callWrite(p *scriptRunner, args []string) (any, error) {
	f, err := p.open(args[0], []string{"wronly", "creat", "trunc"}, 0o644)
	if err != nil {
		return nil, err
	}
	if p := expandData(args[1]); len(p) > 0 {
		_, err = f.pwrite(p, 0)
	}
	return nil, errors.Join(err, f.close())
}

func callRead(r *scriptRunner, args []string) (any, error) { return r.readRange(args[0], 1<<24, 0) }

// callPart is part PATH N OFF. It reads from a new open of the file.
func callPart(r *scriptRunner, args []string) (any, error) {
	return r.readRange(args[0], int(intArg(args, 1)), intArg(args, 2))
}

func (r *scriptRunner) readRange(path string, n int, off int64) ([]byte, error) {
	f, err := r.open(path, []string{"rdonly"}, 0)
	if err != nil {
		return nil, err
	}
	b, err := f.pread(n, off)
	return b, errors.Join(err, f.close())
}

func callRename(r *scriptRunner, args []string) (any, error) {
	var flags []string
	if len(args) > 2 {
		flags = strings.Split(args[2], ",")
	}
	return nil, r.rename(args[0], args[1], flags)
}

func callSame(r *scriptRunner, args []string) (any, error) {
	first, err := r.stat(args[0], false)
	if err != nil {
		return nil, err
	}
	second, err := r.stat(args[1], false)
	if err == nil && first.ino != second.ino {
		return "different", nil
	}
	return "same", err
}

// callNote is note NAME PATH KEY. It remembers a value of a stat.
func callNote(r *scriptRunner, args []string) (any, error) {
	st, err := r.stat(args[1], false)
	r.notedValues[args[0]] = st.fields()[args[2]]
	return nil, err
}

// callNoted is noted NAME PATH KEY. It compares a value with the remembered one, and returns less, equal or greater.
func callNoted(r *scriptRunner, args []string) (any, error) {
	st, err := r.stat(args[1], false)
	if err != nil {
		return nil, err
	}
	current, noted := parseNumber(st.fields()[args[2]]), parseNumber(r.notedValues[args[0]])
	return map[int]string{-1: "less", 0: "equal", 1: "greater"}[compareNumbers(current, noted)], nil
}

// parseNumber parses a value for a comparison: seconds and nanoseconds.
func parseNumber(v string) [2]int64 {
	whole, frac, _ := strings.Cut(v, ".")
	a, _ := strconv.ParseInt(whole, 10, 64)
	b, _ := strconv.ParseInt(frac, 10, 64)
	return [2]int64{a, b}
}

func compareNumbers(a, b [2]int64) int { return slices.Compare(a[:], b[:]) }

// unsupportedVerb returns the first call of s that this runner does not support, or "".
func (r *scriptRunner) unsupportedVerb(s Script) string {
	for _, st := range s.steps {
		if _, ok := r.verb(st.verb); !ok {
			return st.verb
		}
	}
	return ""
}

func (r *scriptRunner) verb(name string) (scriptVerb, bool) {
	v, ok := verbs[name]
	if !ok {
		v, ok = r.extraVerbs[name]
	}
	return v, ok
}

// needsRoot reports whether s has a call that only root may make.
func (s Script) needsRoot() bool {
	if strings.Contains(s.Name, " by root ") || strings.Contains(s.Name, "/root ") { // its privileges are the subject
		return true
	}
	return slices.ContainsFunc(s.steps, func(st scriptStep) bool {
		return st.credentials != nil || st.verb == "chown" || st.verb == "fchown" || (st.verb == "mknod" &&
			slices.ContainsFunc(st.args, func(a string) bool { return a == "char" || a == "block" }))
	})
}

// runScript runs s and returns the first failed step. Then it closes all files.
func (r *scriptRunner) runScript(s Script) (err error) {
	r.files = map[string]openFile{}
	r.notedValues = map[string]string{}
	r.maps = map[string][]byte{}
	defer func() {
		for _, f := range r.files {
			f.close()
		}
	}()

	for i, st := range s.steps {
		if err := r.step(st); err != nil {
			return fmt.Errorf("step %d, %s: %w", i+1, shorten(st.text), err)
		}
	}
	return nil
}

func (r *scriptRunner) step(st scriptStep) (err error) {
	defer func() {
		if r := recover(); r != nil {
			e, ok := r.(error)
			if !ok || !strings.HasPrefix(e.Error(), "script: ") {
				panic(r)
			}
			err = e
		}
	}()

	verb, ok := r.verb(st.verb)
	if !ok || len(st.args) < verb.minArgs {
		return errUsage("unknown call, or too few arguments")
	}

	before, err := r.statMarked(st.timestampMarks, func(m timestampMark) string { return m.before })
	if err != nil {
		return err
	}

	if st.credentials != nil {
		restoreUser, err := r.switchUser(st.credentials)
		if err != nil {
			return err
		}
		defer restoreUser()
	}

	got, err := verb.call(r, st.args)
	if err := checkResult(got, err, st.wants); err != nil {
		return err
	}
	return r.checkMarks(st.timestampMarks, before)
}

// statMarked returns the attributes of the marked files, and waits until later changes get later timestamps.
func (r *scriptRunner) statMarked(
	marks []timestampMark, name func(timestampMark) string,
) (list []statResult, err error) {
	var last time.Time
	for _, m := range marks {
		st, err := r.stat(name(m), false)
		if err != nil {
			return nil, fmt.Errorf("stat of %s for its timestamps: %w", name(m), err)
		}
		list = append(list, st)
		for _, t := range []time.Time{st.atime, st.mtime, st.ctime} {
			if t.After(last) && time.Until(t) < time.Second {
				last = t
			}
		}
	}
	if len(marks) > 0 {
		r.tick(last)
	}
	return list, nil
}

func (r *scriptRunner) checkMarks(marks []timestampMark, before []statResult) error {
	for i, m := range marks {
		st, err := r.stat(m.after, false)
		if err != nil {
			return fmt.Errorf("stat of %s for its timestamps: %w", m.after, err)
		}
		changed := ""
		for _, t := range []struct {
			name     string
			was, now time.Time
		}{{"a", before[i].atime, st.atime}, {"m", before[i].mtime, st.mtime}, {"c", before[i].ctime, st.ctime}} {
			if !t.was.Equal(t.now) {
				changed += t.name
			}
		}
		if sortLetters(changed) != sortLetters(m.changed) {
			return fmt.Errorf("%s: timestamps %q changed, want %q", m.after, changed, m.changed)
		}
	}
	return nil
}

func sortLetters(s string) string {
	b := []byte(s)
	slices.Sort(b)
	return string(b)
}

// checkResult compares a result with the expected one.
func checkResult(got any, err error, wants []string) error {
	if len(wants) == 1 && isErrno(wants[0]) {
		if err == nil {
			return fmt.Errorf("it succeeded")
		}
		for _, name := range strings.Split(wants[0], "|") {
			if errnoIs(err, name) {
				return nil
			}
		}
		return fmt.Errorf("failed with %s", errnoName(err))
	}

	if err != nil {
		return fmt.Errorf("failed with %s (%w)", errnoName(err), err)
	}
	if wants == nil {
		if s, ok := got.(string); ok && strings.HasPrefix(s, "short ") {
			return fmt.Errorf("%s", s)
		}
		return nil
	}

	switch got := got.(type) {
	case map[string]string:
		return checkFields(got, wants)
	case []byte:
		if want := expandData(strings.Join(wants, " ")); !bytes.Equal(got, want) {
			return fmt.Errorf("%d bytes %s, want %d", len(got), shorten(strconv.Quote(string(got))), len(want))
		}
	case string:
		if want := strings.Join(wants, " "); got != want {
			return fmt.Errorf("returned %s, want %s", shorten(got), shorten(want))
		}
	default:
		return fmt.Errorf("returned nothing")
	}
	return nil
}

func checkFields(got map[string]string, wants []string) error {
	for _, w := range wants {
		key, want, _ := strings.Cut(w, ":")
		value, exists := got[key]
		if !exists {
			return errUsage("there is no %q in %v", key, slices.Sorted(maps.Keys(got)))
		}
		matches := false
		switch want[0] {
		case '<':
			matches = compareNumbers(parseNumber(value), parseNumber(want[1:])) < 0
		case '>':
			matches = compareNumbers(parseNumber(value), parseNumber(want[1:])) > 0
		case '!':
			matches = value != want[1:]
		default:
			matches = value == want
		}
		if !matches {
			return fmt.Errorf("%s is %s, want %s", key, value, want)
		}
	}
	return nil
}

func shorten(s string) string {
	if len(s) > 200 {
		return s[:200] + fmt.Sprintf("... (%d bytes)", len(s))
	}
	return s
}

// isErrno reports whether a word is the name of an errno, or several names.
func isErrno(w string) bool {
	return len(w) > 2 && (w[0] == 'E' || strings.HasPrefix(w, "SIG")) &&
		strings.ToUpper(w) == w && !strings.ContainsAny(w, " .:/")
}

// errnoIs reports whether err is the named errno. Without a kernel, a mount must convert the kind of err to that errno.
func errnoIs(err error, name string) bool {
	if _, ok := errors.AsType[syscall.Errno](err); ok || fault.KindOf(err) == fault.Other {
		return errnoName(err) == name
	}
	for k, names := range kindNames {
		if k == fault.KindOf(err) && slices.Contains(names, name) {
			return true
		}
	}
	return false
}

// kindNames lists the errnos that a mount returns for each kind.
var kindNames = map[fault.Kind][]string{
	fault.Invalid: {"EINVAL"}, fault.NotExist: {"ENOENT", "ENXIO"}, fault.Exist: {"EEXIST"},
	fault.NotDir: {"ENOTDIR"}, fault.IsDir: {"EISDIR", "EPERM"},
	fault.NotEmpty: {"ENOTEMPTY"}, fault.NameTooLong: {"ENAMETOOLONG"}, fault.TooBig: {"EFBIG"},
	fault.NoSpace:    {"ENOSPC"},
	fault.Permission: {"EACCES"}, fault.Refused: {"EPERM"}, fault.ReadOnly: {"EROFS"}, fault.Stale: {"ESTALE"},
	fault.Busy:        {"EBUSY"},
	fault.Unsupported: {"EOPNOTSUPP"}, fault.TooManyLinks: {"EMLINK"}, fault.Cross: {"EXDEV"}, fault.Loop: {"EINVAL"},
}

// callLinkmany is linkmany PATH DIR N. It gives a file the additional names 0 to N-1 in a directory.
func callLinkmany(r *scriptRunner, args []string) (any, error) {
	for i := range intArg(args, 2) {
		if err := r.link(args[0], fmt.Sprint(args[1], "/", i)); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
