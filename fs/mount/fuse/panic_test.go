//go:build linux

package fuse

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/mount"
	"dfs/fs/mount/mounttest"
	"dfs/fs/vfs"
)

const panickingDaemonEnv = "PANICKING_DAEMON"

func buggyStatfs(placement.Layout) placement.DriveSpace { panic("a bug") }

// The daemon ends, so that its supervisor starts another one, and it leaves the cause and the stack.
func TestPanicInARequestEndsTheDaemon(t *testing.T) {
	if point := os.Getenv(panickingDaemonEnv); point != "" {
		s, err := Mount(context.Background(), point, fstest.NewDrive(t, vfs.Options{Space: buggyStatfs}).FS,
			Options{Log: slog.New(slog.NewTextHandler(os.Stderr, nil))})
		if err != nil {
			exitHelper(err)
		}
		fmt.Println("mounted")
		exitHelper(s.Run(context.Background()))
	}

	mounttest.NeedFUSE(t)
	point := t.TempDir()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), panickingDaemonEnv+"="+point, "TMPDIR="+t.TempDir())
	var log bytes.Buffer
	cmd.Stderr = &log

	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer mount.Detach(point, true)

	bufio.NewReader(out).ReadString('\n')
	if err := unix.Statfs(point, &unix.Statfs_t{}); err != unix.ECONNABORTED && err != unix.ENOTCONN {
		t.Errorf("the daemon has answered statfs: %v", err)
		cmd.Process.Kill()
	}

	cmd.Wait()
	if cmd.ProcessState.ExitCode() != 2 {
		t.Errorf("the daemon ended with %v", cmd.ProcessState)
	}

	for _, want := range []string{"level=ERROR", `panic="a bug"`, "fuse.buggyStatfs"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, &log)
		}
	}
}
