package runner

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// openTerminal opens a terminal. master is its keyboard and screen; the program gets childEnd.
func openTerminal(size TerminalSize) (master, childEnd *os.File, err error) {
	master, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, fault.WrapKind("terminal", fault.Unsupported, err)
	}

	var number int
	err = withFD(master, func(fd int) (err error) {
		if err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err == nil {
			number, err = unix.IoctlGetInt(fd, unix.TIOCGPTN)
		}
		return err
	})

	if err == nil {
		err = resizeTerminal(master, size)
	}
	if err == nil {
		childEnd, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		master.Close()
		return nil, nil, fault.WrapKind("terminal", fault.Unsupported, err)
	}
	return master, childEnd, nil
}

// resizeTerminal changes the size of a terminal, which the kernel tells its program.
func resizeTerminal(master *os.File, size TerminalSize) error {
	return withFD(master, func(fd int) error {
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: size.Columns, Row: size.Rows})
	})
}

// withFD calls do with the descriptor of f. It does not use Fd, after which closing f would no longer end a read.
func withFD(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var doErr error
	err = raw.Control(func(fd uintptr) { doErr = do(int(fd)) })
	return errors.Join(err, doErr)
}
