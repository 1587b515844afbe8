package main

import (
	"context"

	"golang.org/x/sys/unix"

	"dfs/net/clock"
	"dfs/net/mountinfo"
)

// watchMount calls changed whenever the drive may have been mounted or unmounted, until ctx ends.
func watchMount(ctx context.Context, _ func() string, changed func()) error {
	mountinfoFD, err := unix.Open(mountinfo.Self, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil // without the table the drive is never found
	}
	defer unix.Close(mountinfoFD)
	var wakePipe [2]int
	if err := unix.Pipe2(wakePipe[:], unix.O_CLOEXEC); err != nil {
		return err
	}
	defer unix.Close(wakePipe[0])
	// Closing the pipe wakes the poll, which knows no context.
	context.AfterFunc(ctx, func() { unix.Close(wakePipe[1]) })
	for {
		unix.Poll([]unix.PollFd{{Fd: int32(mountinfoFD), Events: unix.POLLPRI}, {Fd: int32(wakePipe[0])}}, -1)
		changed()
		if !clock.Sleep(ctx, mountCacheTTL) {
			return nil
		}
	}
}
