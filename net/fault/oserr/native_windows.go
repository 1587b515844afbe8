package oserr

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// nativeErrnos lists the errors of Windows that have the meaning of a POSIX error. They include those that a program
// gets when the mount answers with that POSIX error, except where WinFsp gives several of them one number.
var nativeErrnos = map[syscall.Errno][]syscall.Errno{
	syscall.ENOSPC: {windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_RESOURCES_EXHAUSTED},
	syscall.EDQUOT: {windows.ERROR_DISK_QUOTA_EXCEEDED},
	syscall.EFBIG:  {windows.ERROR_FILE_TOO_LARGE},
	syscall.EIO: {windows.ERROR_IO_DEVICE, windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT,
		windows.ERROR_WRITE_FAULT, windows.ERROR_DEVICE_HARDWARE_ERROR, windows.ERROR_DISK_OPERATION_FAILED,
		windows.ERROR_DATA_CHECKSUM_ERROR, windows.ERROR_FILE_CORRUPT, windows.ERROR_DISK_CORRUPT},
	syscall.EROFS: {windows.ERROR_WRITE_PROTECT},
	syscall.ENXIO: {windows.ERROR_NOT_READY, windows.ERROR_DEV_NOT_EXIST, windows.ERROR_NO_SUCH_DEVICE,
		windows.ERROR_DEVICE_NOT_CONNECTED, windows.ERROR_FILE_INVALID},

	// Another program, such as a virus scanner or a backup, has the file open.
	syscall.EBUSY: {windows.ERROR_SHARING_VIOLATION, windows.ERROR_LOCK_VIOLATION, windows.ERROR_USER_MAPPED_FILE,
		windows.ERROR_BUSY},
	syscall.EACCES: {windows.ERROR_ACCESS_DENIED, windows.WSAEACCES},
	syscall.EPERM:  {windows.ERROR_PRIVILEGE_NOT_HELD},
	syscall.EMFILE: {windows.ERROR_TOO_MANY_OPEN_FILES, windows.WSAEMFILE},
	syscall.ENOMEM: {windows.ERROR_NOT_ENOUGH_MEMORY, windows.ERROR_OUTOFMEMORY, windows.ERROR_NO_SYSTEM_RESOURCES,
		windows.ERROR_NONPAGED_SYSTEM_RESOURCES, windows.ERROR_PAGED_SYSTEM_RESOURCES, windows.ERROR_WORKING_SET_QUOTA,
		windows.ERROR_COMMITMENT_LIMIT, windows.ERROR_NOT_ENOUGH_QUOTA},

	syscall.ENOTDIR:      {windows.ERROR_DIRECTORY}, // syscall.ENOTDIR itself is ERROR_PATH_NOT_FOUND
	syscall.ENAMETOOLONG: {windows.ERROR_FILENAME_EXCED_RANGE},
	syscall.ELOOP:        {windows.ERROR_CANT_RESOLVE_FILENAME},
	syscall.EXDEV:        {windows.ERROR_NOT_SAME_DEVICE},
	syscall.EPIPE:        {windows.ERROR_BROKEN_PIPE, windows.ERROR_NO_DATA, windows.ERROR_PIPE_NOT_CONNECTED},

	syscall.EADDRINUSE:    {windows.WSAEADDRINUSE},
	syscall.EADDRNOTAVAIL: {windows.WSAEADDRNOTAVAIL},
	syscall.ECONNREFUSED:  {windows.WSAECONNREFUSED, windows.ERROR_CONNECTION_REFUSED},
	syscall.ECONNABORTED:  {windows.WSAECONNABORTED, windows.ERROR_CONNECTION_ABORTED},
	syscall.ENOTCONN:      {windows.WSAENOTCONN, windows.ERROR_CONNECTION_INVALID},
	syscall.EHOSTUNREACH:  {windows.WSAEHOSTUNREACH, windows.ERROR_HOST_UNREACHABLE},
	syscall.ETIMEDOUT:     {windows.WSAETIMEDOUT, windows.ERROR_SEM_TIMEOUT},
}
