package badger

import (
	"errors"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/windows"
)

var syncTable = syncMapped

// syncMapped syncs a file that was written through a view whose address is unknown. Windows need not know yet which
// pages were changed there, so FlushFileBuffers alone could miss them. All views of a file share their pages: this one
// marks each as changed, without changing it, and flushes them.
func syncMapped(name string) (err error) {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}

	mapping, err := windows.CreateFileMapping(windows.Handle(f.Fd()), nil, windows.PAGE_READWRITE, 0, 0, nil)
	if err != nil {
		return &os.PathError{Op: "map", Path: name, Err: err}
	}
	defer windows.CloseHandle(mapping)
	view, err := windows.MapViewOfFile(mapping, windows.FILE_MAP_WRITE, 0, 0, 0)
	if err != nil {
		return &os.PathError{Op: "map", Path: name, Err: err}
	}
	defer windows.UnmapViewOfFile(view)

	start := *(*unsafe.Pointer)(unsafe.Pointer(&view)) // the memory is not Go's
	for at := int64(0); at < info.Size(); at += int64(os.Getpagesize()) {
		word := (*uint32)(unsafe.Add(start, at))
		atomic.StoreUint32(word, atomic.LoadUint32(word))
	}

	if err := windows.FlushViewOfFile(view, 0); err != nil {
		return &os.PathError{Op: "flush", Path: name, Err: err}
	}
	return f.Sync()
}
