package child

import (
	"io"
	"os/exec"

	"golang.org/x/sys/windows"
)

// leaveConsole lets cmd run without a console, and passes its output on through pipes.
//
// When a console is closed, WinFsp's handler would take the event from the daemon and remove the drive, and Windows
// would kill the daemon with its unflushed bytes. Without a console, the daemon ends in order when its input ends.
func leaveConsole(cmd *exec.Cmd) {
	cmd.SysProcAttr.CreationFlags |= windows.DETACHED_PROCESS
	cmd.Stdout = struct{ io.Writer }{cmd.Stdout}
	cmd.Stderr = struct{ io.Writer }{cmd.Stderr}
}
