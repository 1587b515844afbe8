package localrpc

import (
	"net"

	"golang.org/x/sys/windows"
)

// clientSID returns the SID of the user whose process has connected to a pipe, or "".
func clientSID(c net.Conn) string {
	pipe, ok := c.(interface{ Fd() uintptr })
	var pid uint32
	if !ok || windows.GetNamedPipeClientProcessId(windows.Handle(pipe.Fd()), &pid) != nil {
		return ""
	}
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, pid)
	if err != nil {
		return ""
	}
	defer windows.CloseHandle(process)
	var token windows.Token
	if windows.OpenProcessToken(process, windows.TOKEN_QUERY, &token) != nil {
		return ""
	}
	defer token.Close()
	who, err := token.GetTokenUser()
	if err != nil {
		return ""
	}
	return who.User.Sid.String()
}
