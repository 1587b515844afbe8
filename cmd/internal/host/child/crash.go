package child

import (
	"bufio"
	"io"
	"strings"
)

// A write into a mapped file on a full disk ends the daemon with SIGBUS. It cannot catch that signal in badger's
// goroutines, and the Go runtime prints hundreds of lines. So the runtime's output goes through the supervisor.

// crashVariable tells the daemon that descriptor 3 is a pipe for the runtime's output.
const crashVariable = "DFS_CRASH_PIPE"

// relayCrash copies the output of a daemon's runtime to out. If that is the report of a SIGBUS, and the disk is full,
// it drops the report and returns the error of checkDiskSpace instead.
func relayCrash(in io.Reader, out io.Writer, checkDiskSpace func() error) error {
	lines := bufio.NewReader(in)
	for {
		text, err := lines.ReadString('\n')
		if strings.HasPrefix(text, "unexpected fault address") {
			for n := 0; err == nil && n < 8 && !strings.Contains(text, "[signal "); n++ {
				var next string
				next, err = lines.ReadString('\n')
				text += next
			}
			if diskFullErr := checkDiskSpace(); diskFullErr != nil && strings.Contains(text, "SIGBUS") {
				io.Copy(io.Discard, lines)
				return diskFullErr
			}
		}
		io.WriteString(out, text)
		if err != nil {
			return nil
		}
	}
}
