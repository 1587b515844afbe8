package child

import (
	"log"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
)

// runtimeOutput keeps descriptor 2 open, after os.Stderr has become another file.
var runtimeOutput = os.Stderr

// init makes the runtime write to the supervisor's pipe, if there is one. All other output goes on to the original
// standard error. This must happen before main passes os.Stderr on.
func init() {
	if os.Getenv(crashVariable) == "" {
		return
	}
	os.Unsetenv(crashVariable)
	defer unix.Close(3)
	original, err := unix.FcntlInt(runtimeOutput.Fd(), unix.F_DUPFD_CLOEXEC, 4)
	if err != nil {
		return
	}
	os.Stderr = os.NewFile(uintptr(original), runtimeOutput.Name())
	log.SetOutput(os.Stderr)
	unix.Dup3(3, 2, 0) // if it fails, the runtime writes to standard error as usual
}

// watchCrashes gives cmd a pipe for its runtime's output; see relayCrash. The caller must call the returned function
// when cmd has ended or failed to start. That function reports whether a full disk has ended cmd.
func watchCrashes(cmd *exec.Cmd, checkDiskSpace func() error) (finish func() (diskFull bool)) {
	r, w, err := os.Pipe()
	if err != nil {
		return func() bool { return false }
	}

	cmd.ExtraFiles = []*os.File{w}
	cmd.Env = append(cmd.Environ(), crashVariable+"=1")
	relayResult := make(chan error, 1)
	go func() { relayResult <- relayCrash(r, cmd.Stderr, checkDiskSpace) }()

	return func() bool {
		defer r.Close()
		w.Close()
		r.SetReadDeadline(time.Now().Add(time.Second)) // a daemon of an older version passes the pipe to its children
		diskFullErr := <-relayResult
		if diskFullErr != nil {
			cli.PrintError(cmd.Stderr, "dfsd", diskFullErr)
		}
		return diskFullErr != nil
	}
}
