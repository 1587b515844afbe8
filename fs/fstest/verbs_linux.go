package fstest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kernelVerbs are the calls that need a kernel: descriptors, mappings, programs, other users.
var kernelVerbs = map[string]scriptVerb{
	// Names.
	"chdir":  {1, func(_ *scriptRunner, a []string) (any, error) { return nil, unix.Chdir(a[0]) }},
	"fchdir": {1, onFD(func(fd int, _ []string) (any, error) { return nil, unix.Fchdir(fd) })},
	"getcwd": {0, callGetcwd},
	"umask": {1, func(_ *scriptRunner, a []string) (any, error) {
		unix.Umask(int(octalArg(a, 0, 0)))
		return nil, nil
	}},
	"bind": {1, callBind},
	"linkfd": {2, onFD(func(fd int, a []string) (any, error) {
		return nil, unix.Linkat(
			unix.AT_FDCWD, fmt.Sprint("/proc/self/fd/", fd), unix.AT_FDCWD, a[1], unix.AT_SYMLINK_FOLLOW)
	})},
	"linkfollow": {2, func(_ *scriptRunner, a []string) (any, error) {
		return nil, unix.Linkat(unix.AT_FDCWD, a[0], unix.AT_FDCWD, a[1], unix.AT_SYMLINK_FOLLOW)
	}},
	"getdents": {2, callGetdents},
	"steps":    {2, callSteps},
	"seekdir":  {1, callSeekdir},
	"types":    {1, callTypes},
	"empty":    {1, callEmpty},
	"listing":  {2, callListing},
	// Attributes.
	"lchown": {3, func(p *scriptRunner, a []string) (any, error) {
		return nil, kernelCalls{p}.chownat(a[0], intArg(a, 1), intArg(a, 2), unix.AT_SYMLINK_NOFOLLOW)
	}},
	"lutimens": {3, func(p *scriptRunner, a []string) (any, error) {
		return nil, kernelCalls{p}.utimensat(a[0], parseTimeArg(a[1]), parseTimeArg(a[2]), unix.AT_SYMLINK_NOFOLLOW)
	}},
	"fchmod": {2, onFD(func(fd int, a []string) (any, error) { return nil, unix.Fchmod(fd, octalArg(a, 1, 0)) })},
	"fchown": {3, onFD(func(fd int, a []string) (any, error) {
		return nil, unix.Fchown(fd, int(intArg(a, 1)), int(intArg(a, 2)))
	})},
	"futimens": {3, onFD(func(fd int, a []string) (any, error) {
		return nil, futimens(fd, timespec(parseTimeArg(a[1])), timespec(parseTimeArg(a[2])))
	})},
	"badtimes": {1, func(_ *scriptRunner, a []string) (any, error) {
		return nil, unix.UtimesNanoAt(unix.AT_FDCWD, a[0], []unix.Timespec{{Nsec: 1e9}, {Nsec: -1}}, 0)
	}},
	"fsyncpath": {1, func(p *scriptRunner, a []string) (any, error) {
		f, err := p.open(a[0], []string{"rdonly"}, 0)
		if err != nil {
			return nil, err
		}
		return nil, errors.Join(f.sync(), f.close())
	}},
	"access": {2, func(p *scriptRunner, a []string) (any, error) {
		dir, rel := kernelCalls{p}.splitPath(a[0])
		return nil, unix.Faccessat2(dir, rel, uint32(sumFlags(accessBits, strings.Split(a[1], ","))),
			unix.AT_EACCESS|emptyPathFlag(dir, rel))
	}},
	"statfs": {1, callStatfs},
	// Open files.
	"openat2": {4, callOpenat2},
	"dup": {2, func(p *scriptRunner, a []string) (any, error) {
		f, err := newDescriptor(unix.Dup(kernelCalls{p}.fd(a[1])))
		p.files[a[0]] = f
		return nil, err
	}},
	"setfl": {2, onFD(func(fd int, a []string) (any, error) {
		_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, sumFlags(openFlags, strings.Split(a[1], ",")))
		return nil, err
	})},
	"fdatasync": {1, onFD(func(fd int, _ []string) (any, error) { return nil, unix.Fdatasync(fd) })},
	"syncfs":    {1, onFD(func(fd int, _ []string) (any, error) { return nil, unix.Syncfs(fd) })},
	"get":       {2, onFD(callGet)},
	"readv":     {3, onFD(callReadv)},
	"writev":    {2, onFD(callWritev)},
	"preadv2":   {4, onFD(callPreadv2)},
	"pwritev2":  {4, onFD(callPwritev2)},
	"pwritemis": {3, onFD(callMisaligned)},
	"sendfile":  {4, callSendfile},
	"splice":    {4, callSplice},
	// Mappings: mmap NAME FILE OFF LEN HOW.
	"mmap": {5, callMmap},
	"pokesync": {3, onMap(func(m []byte, a []string) (any, error) {
		copy(m[intArg(a, 1):], expandData(a[2]))
		return nil, unix.Msync(m, unix.MS_SYNC)
	})},
	"busy": {1, callBusy},
	"peek": {3, onMap(func(m []byte, a []string) (any, error) {
		return bytes.Clone(m[intArg(a, 1):][:intArg(a, 2)]), nil
	})},
	"poke": {3, onMap(func(m []byte, a []string) (any, error) {
		copy(m[intArg(a, 1):], expandData(a[2]))
		return nil, nil
	})},
	"msync": {1, onMap(func(m []byte, _ []string) (any, error) { return nil, unix.Msync(m, unix.MS_SYNC) })},
	"munmap": {1, func(p *scriptRunner, a []string) (any, error) {
		m := p.maps[a[0]]
		delete(p.maps, a[0])
		return nil, unix.Munmap(m)
	}},
	// Locks and limits.
	"setlk": {5, onFD(callSetlk)},
	"ofdlk": {5, onFD(callOfdlk)},
	"flock": {2, onFD(callFlock)},
	"fsize": {1, func(_ *scriptRunner, a []string) (any, error) { return nil, limitSize(uint64(intArg(a, 0))) }},
	// Other calls.
	"exec":    {1, callExec},
	"program": {1, callProgram},
	"watch":   {3, callWatch},
	"events":  {1, onFD(callEvents)},
	"fill":    {2, callFill},
}

func onFD(call func(fd int, args []string) (any, error)) func(*scriptRunner, []string) (any, error) {
	return func(r *scriptRunner, args []string) (any, error) {
		return retryOnEINTR(func() (any, error) { return call(kernelCalls{r}.fd(args[0]), args) })
	}
}

var accessBits = map[string]int{"f": unix.F_OK, "r": unix.R_OK, "w": unix.W_OK, "x": unix.X_OK}

func callGetcwd(*scriptRunner, []string) (any, error) {
	b := make([]byte, 8192)
	n, err := unix.Getcwd(b)
	return string(b[max(0, bytes.LastIndexByte(b[:max(n-1, 0)], '/')+1):max(n-1, 0)]), err
}

func callBind(_ *scriptRunner, args []string) (any, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	return nil, unix.Bind(fd, &unix.SockaddrUnix{Name: args[0]})
}

// callGetdents is getdents NAME SIZE. It calls getdents64(2) once.
func callGetdents(r *scriptRunner, args []string) (any, error) {
	list, err := getdents(kernelCalls{r}.fd(args[0]), int(intArg(args, 1)))
	var names []string
	for _, e := range list {
		names = append(names, e.name)
	}
	slices.Sort(names)
	return strings.Join(names, " "), err
}

func callStatfs(_ *scriptRunner, args []string) (any, error) {
	var st unix.Statfs_t
	_, err := retryOnEINTR(func() (int, error) { return 0, unix.Statfs(args[0], &st) })
	return map[string]string{
		"namelen": fmt.Sprint(st.Namelen),
		"bsize":   fmt.Sprint(st.Bsize),
		"frsize":  fmt.Sprint(st.Frsize),
		"blocks":  fmt.Sprint(st.Blocks),
		"bavail":  fmt.Sprint(st.Bavail),
		"files":   fmt.Sprint(st.Files),
		"ffree":   fmt.Sprint(st.Ffree),
	}, err
}

var resolveBits = map[string]int{
	"none":       0,
	"beneath":    unix.RESOLVE_BENEATH,
	"inroot":     unix.RESOLVE_IN_ROOT,
	"nomagic":    unix.RESOLVE_NO_MAGICLINKS,
	"nosymlinks": unix.RESOLVE_NO_SYMLINKS,
	"noxdev":     unix.RESOLVE_NO_XDEV,
}

// callOpenat2 is openat2 NAME PATH FLAGS RESOLVE [MODE].
func callOpenat2(r *scriptRunner, args []string) (any, error) {
	dir, rel := kernelCalls{r}.splitPath(args[1])
	how := &unix.OpenHow{
		Flags:   uint64(sumFlags(openFlags, strings.Split(args[2], ","))) | unix.O_CLOEXEC,
		Mode:    uint64(octalArg(args, 4, 0)),
		Resolve: uint64(sumFlags(resolveBits, strings.Split(args[3], ","))),
	}
	f, err := newDescriptor(retryOnEINTR(func() (int, error) { return unix.Openat2(dir, rel, how) }))
	if err == nil {
		r.files[args[0]] = f
	}
	return nil, err
}

// callGet is get NAME N, a read(2).
func callGet(fd int, args []string) (any, error) {
	p := alignedBuffer(int(intArg(args, 1)))
	n, err := unix.Read(fd, p)
	return p[:max(n, 0)], err
}

// makeBuffers returns buffers of the given sizes.
func makeBuffers(sizes []string) (list [][]byte) {
	for i := range sizes {
		list = append(list, make([]byte, intArg(sizes, i)))
	}
	return list
}

// callReadv is readv NAME SIZE SIZE ...
func callReadv(fd int, args []string) (any, error) {
	v := makeBuffers(args[1:])
	n, err := unix.Readv(fd, v)
	return slices.Concat(v...)[:max(n, 0)], err
}

func callWritev(fd int, args []string) (any, error) {
	var v [][]byte
	for _, w := range args[1:] {
		v = append(v, expandData(w))
	}
	n, err := unix.Writev(fd, v)
	return writeResult(n, len(slices.Concat(v...)), err)
}

var rwfBits = map[string]int{
	"none":   0,
	"dsync":  unix.RWF_DSYNC,
	"sync":   unix.RWF_SYNC,
	"append": unix.RWF_APPEND,
	"hipri":  unix.RWF_HIPRI,
	"nowait": unix.RWF_NOWAIT,
}

// callPreadv2 is preadv2 NAME OFF FLAGS SIZE ...; OFF -1 is the file's own offset.
func callPreadv2(fd int, args []string) (any, error) {
	v := makeBuffers(args[3:])
	n, err := unix.Preadv2(fd, v, intArg(args, 1), sumFlags(rwfBits, strings.Split(args[2], ",")))
	return slices.Concat(v...)[:max(n, 0)], err
}

// callPwritev2 is pwritev2 NAME OFF FLAGS DATA.
func callPwritev2(fd int, args []string) (any, error) {
	p := expandData(args[3])
	n, err := unix.Pwritev2(fd, [][]byte{p}, intArg(args, 1), sumFlags(rwfBits, strings.Split(args[2], ",")))
	return writeResult(n, len(p), err)
}

// callMisaligned is pwritemis NAME DATA OFF. It writes from unaligned memory.
func callMisaligned(fd int, args []string) (any, error) {
	p := expandData(args[1])
	b := alignedBuffer(len(p) + 1)
	copy(b[1:], p)
	n, err := unix.Pwrite(fd, b[1:], intArg(args, 2))
	return writeResult(n, len(p), err)
}

// callSendfile is sendfile OUT IN OFF N.
func callSendfile(r *scriptRunner, args []string) (any, error) {
	off := intArg(args, 2)
	n, err := unix.Sendfile(kernelCalls{r}.fd(args[0]), kernelCalls{r}.fd(args[1]), &off, int(intArg(args, 3)))
	return fmt.Sprint(n), err
}

// callSplice is splice OUT IN OFF N. It moves N bytes of IN from OFF on through a pipe to the end of OUT.
func callSplice(r *scriptRunner, args []string) (any, error) {
	var pipe [2]int
	if err := unix.Pipe2(pipe[:], unix.O_CLOEXEC); err != nil {
		return nil, err
	}
	defer unix.Close(pipe[0])
	defer unix.Close(pipe[1])

	off, n := intArg(args, 2), int(intArg(args, 3))
	spliced, err := unix.Splice(kernelCalls{r}.fd(args[1]), &off, pipe[1], nil, n, 0)
	if err != nil {
		return nil, err
	}
	written, err := unix.Splice(pipe[0], nil, kernelCalls{r}.fd(args[0]), nil, int(spliced), 0)
	return fmt.Sprint(written), err
}

var mapBits = map[string]int{"r": unix.PROT_READ, "w": unix.PROT_WRITE, "x": unix.PROT_EXEC, "none": 0}

// callMmap is mmap NAME FILE OFF LEN shared|private,r,w,x.
func callMmap(r *scriptRunner, args []string) (any, error) {
	how := strings.Split(args[4], ",")
	flags := map[string]int{"shared": unix.MAP_SHARED, "private": unix.MAP_PRIVATE}[how[0]]
	m, err := unix.Mmap(kernelCalls{r}.fd(args[1]), intArg(args, 2), int(intArg(args, 3)),
		sumFlags(mapBits, how[1:]), flags)
	if err == nil {
		r.maps[args[0]] = m
	}
	return nil, err
}

// errBus is the error of an access beyond the end of a mapped file.
var errBus = errors.New("SIGBUS")

func onMap(call func(m []byte, args []string) (any, error)) func(*scriptRunner, []string) (any, error) {
	return func(r *scriptRunner, args []string) (got any, err error) {
		m, ok := r.maps[args[0]]
		if !ok {
			return nil, errUsage("%s is not mapped", args[0])
		}
		debug.SetPanicOnFault(true)
		defer func() {
			if r := recover(); r != nil {
				if _, fault := r.(interface{ Addr() uintptr }); !fault {
					panic(r)
				}
				err = errBus
			}
		}()
		return call(m, args)
	}
}

// callExec runs a program in the directory and returns its output.
func callExec(_ *scriptRunner, args []string) (any, error) {
	cmd := exec.Cmd{Path: args[0], Args: args}
	out, err := cmd.CombinedOutput()
	if p, ok := errors.AsType[*os.PathError](err); ok {
		err = p.Err
	}
	return strings.TrimSpace(string(out)), err
}

// callProgram copies a program, a shell, to the directory.
func callProgram(_ *scriptRunner, args []string) (any, error) {
	b, err := os.ReadFile("/bin/sh")
	if err != nil {
		return nil, err
	}
	return nil, os.WriteFile(args[0], b, 0o755)
}

// callBusy starts a shell from the directory and opens its file for writing while it runs.
func callBusy(r *scriptRunner, args []string) (any, error) {
	cmd := exec.Cmd{Path: args[0], Args: []string{args[0], "-c", "read x"}}
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	f, err := r.open(args[0], []string{"wronly"}, 0)
	if err == nil {
		f.close()
	}
	in.Close()
	_ = cmd.Wait() // its read has failed
	return nil, err
}

var eventBits = map[string]int{
	"create":     unix.IN_CREATE,
	"delete":     unix.IN_DELETE,
	"modify":     unix.IN_MODIFY,
	"attrib":     unix.IN_ATTRIB,
	"movedfrom":  unix.IN_MOVED_FROM,
	"movedto":    unix.IN_MOVED_TO,
	"closewrite": unix.IN_CLOSE_WRITE,
	"open":       unix.IN_OPEN,
	"deleteself": unix.IN_DELETE_SELF,
}

// callWatch is watch NAME PATH EVENTS.
func callWatch(r *scriptRunner, args []string) (any, error) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	r.files[args[0]] = &descriptor{fd: fd}
	_, err = unix.InotifyAddWatch(fd, args[1], uint32(sumFlags(eventBits, strings.Split(args[2], ","))))
	return nil, err
}

// callEvents returns the events since the last call, such as "create:f modify:f".
func callEvents(fd int, _ []string) (any, error) {
	buf := make([]byte, 64<<10)
	n, err := unix.Read(fd, buf)
	if err == unix.EAGAIN {
		return "", nil
	}

	var words []string
	for buf = buf[:max(n, 0)]; len(buf) > 0; {
		e := (*unix.InotifyEvent)(unsafe.Pointer(&buf[0]))
		name := unix.ByteSliceToString(buf[unix.SizeofInotifyEvent:][:e.Len])
		for what, bit := range eventBits {
			if e.Mask&uint32(bit) != 0 {
				words = append(words, what+":"+name)
			}
		}
		buf = buf[unix.SizeofInotifyEvent+int(e.Len):]
	}
	return strings.Join(words, " "), err
}

// callFill is fill DIR N. It creates the names 0 to N-1 in a directory, for few files.
func callFill(r *scriptRunner, args []string) (any, error) {
	const linksPerFile = 1000 // names of one file, because creating files takes most of the time
	for i := range intArg(args, 1) {
		name := fmt.Sprint(args[0], "/", i)
		var err error
		if i%linksPerFile == 0 {
			err = r.mknod(name, "file", 0o644, 0)
		} else {
			err = r.link(fmt.Sprint(args[0], "/", i-i%linksPerFile), name)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// futimens is utimensat(2) without a path. No library has this form of the call.
func futimens(fd int, atime, mtime unix.Timespec) error {
	times := [2]unix.Timespec{atime, mtime}
	if _, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, uintptr(fd), 0, uintptr(unsafe.Pointer(&times)), 0, 0,
		0); errno != 0 {
		return errno
	}
	return nil
}
