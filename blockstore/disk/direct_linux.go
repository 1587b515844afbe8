package disk

import (
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/net/bufpool"
)

const (
	smallSector = 512       // the alignment that most disks demand
	smallRead   = 256 << 10 // below this size, the smaller alignment saves a noticeable share of the bytes
)

var _ DirectReader = file{}

// ReadDirect implements DirectReader.
func (f file) ReadDirect(p []byte, off int64) bool {
	if InterceptorOf(f.Name()) != nil {
		return false
	}
	// The file's name may lead to another disk by now.
	fd, err := unix.Open("/proc/self/fd/"+strconv.Itoa(int(f.Fd())), unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	b := bufpool.Get(len(p) + AlignSlack)
	defer bufpool.Put(b)
	data := []byte(nil)
	err = error(unix.EINVAL)
	if len(p) < smallRead {
		data, err = readAligned(fd, b, off, len(p), smallSector)
	}

	// EINVAL means that the small alignment was not tried, or that the disk demands a larger one.
	if err == unix.EINVAL {
		data, err = readAligned(fd, b, off, len(p), sector)
	}
	return err == nil && copy(p, data) == len(p)
}

func (f hangDetectingFile) ReadDirect(p []byte, off int64) bool {
	f.dir.reads.begin()
	defer f.dir.reads.end()
	return f.file.ReadDirect(p, off)
}

// readAligned reads n bytes at off in whole units, into a part of b, which has AlignSlack more. It returns those n
// bytes, or nil if the file is too short.
func readAligned(fd int, b []byte, off int64, n, unit int) ([]byte, error) {
	skip := int(off % int64(unit))
	b = b[-uintptr(unsafe.Pointer(&b[0]))%sector:]
	b = b[:(skip+n+unit-1)/unit*unit]
	if got, err := unix.Pread(fd, b, off-int64(skip)); err != nil || got < skip+n {
		return nil, err
	}
	return b[skip : skip+n], nil
}
