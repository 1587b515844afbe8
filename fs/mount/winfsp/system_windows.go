package winfsp

import (
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"dfs/fs/mount"
)

// refusedAdvice says where to look when WinFsp refuses a mount.
const refusedAdvice = "see the reason from WinFsp above, or for a service in the event log " +
	"(Windows Logs, Application, source WinFsp); then dfsd doctor"

// operationContext is the address of the function that returns the current request. cgofuse has loaded its library.
var operationContext = sync.OnceValue(func() uintptr {
	var library windows.Handle
	err := windows.GetModuleHandleEx(0, windows.StringToUTF16Ptr(mount.Library()), &library)
	var address uintptr
	if err == nil {
		address, err = windows.GetProcAddress(library, "FspFileSystemGetOperationContext")
	}
	if err != nil {
		panic(err) // every version of WinFsp has the function
	}
	return address
})

// currentRequest returns the request that the calling method of cgofuseHost answers. It must run on that method's
// goroutine.
func currentRequest() *driverRequest {
	address, _, _ := syscall.SyscallN(operationContext())
	// memory of WinFsp, which begins with a pointer to the request
	context := *(***driverRequest)(unsafe.Pointer(&address))
	if context == nil || *context == nil {
		return &driverRequest{}
	}
	return *context
}

// managedPoint returns the spelling with which WinFsp registers a drive letter with the mount manager. On other letters
// GetFinalPathNameByHandle fails. Only the service does that, because such a letter is visible in all sessions.
func managedPoint(point string) (spelling string, ok bool) {
	letter, ok := mount.DriveLetter(point)
	if !ok {
		return "", false
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil || !user.User.Sid.IsWellKnown(windows.WinLocalSystemSid) {
		return "", false
	}
	return `\\.\` + letter, true
}

// hasAppeared reports whether WinFsp has created the mount point, which it does after the volume. It does not look into
// the drive.
func hasAppeared(point string) bool {
	if letter, ok := mount.DriveLetter(point); ok {
		drives, err := windows.GetLogicalDrives()
		return err == nil && drives&(1<<(letter[0]-'A')) != 0
	}
	name, err := windows.UTF16PtrFromString(point)
	if err != nil {
		return false
	}
	attributes, err := windows.GetFileAttributes(name)
	return err == nil && attributes&windows.FILE_ATTRIBUTE_REPARSE_POINT != 0
}

var upcase = windows.NewLazySystemDLL("ntdll.dll").NewProc("RtlUpcaseUnicodeChar")

// upper returns the capital of r. The driver refuses to open a file if its own table has another one.
func upper(r rune) rune {
	switch {
	case 'a' <= r && r <= 'z':
		return r - 'a' + 'A'
	case r < 0x80 || r > 0xffff:
		return r
	}
	big, _, _ := upcase.Call(uintptr(r))
	return rune(uint16(big))
}
