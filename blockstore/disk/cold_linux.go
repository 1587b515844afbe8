package disk

import "golang.org/x/sys/unix"

var _ UncachedReader = file{}

// ReadUncached implements UncachedReader. It needs cachestat(2), which Linux has since 6.5.
func (f file) ReadUncached(b []byte, off int64, n int) (data []byte, ok bool) {
	var stat unix.Cachestat_t
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0)
	if err != nil || stat.Dirty+stat.Writeback > 0 || int(stat.Cache)*unix.Getpagesize() > n/2 ||
		InterceptorOf(f.Name()) != nil {
		return nil, false
	}
	// O_DIRECT belongs to the open file, so the other readers and the writer of f cannot share it.
	fd, err := unix.Open(f.Name(), unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, false
	}
	defer unix.Close(fd)
	data, _ = readAligned(fd, b, off, n, sector)
	return data, data != nil
}
