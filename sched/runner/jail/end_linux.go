package jail

import (
	"slices"

	"golang.org/x/sys/unix"

	"dfs/net/procstat"
)

// awaitLastReport reads the reports of process 1 until the sandbox ends. It returns false if there was none.
func (b *Sandbox) awaitLastReport(onLinger func()) (last exitReport, ok bool) {
	for {
		report, received := b.receiveReport()
		if !received {
			return last, ok
		}
		if report.remaining == programRemains {
			continue
		}

		last = report
		ok = true
		if last.remaining == nothingRemains {
			return last, true
		}

		b.programEnded.Store(true)
		if last.remaining == daemonsRemain || onLinger == nil {
			b.Kill()
			return last, true
		}
		onLinger()
	}
}

// receiveReport returns false when process 1 has ended.
func (b *Sandbox) receiveReport() (exitReport, bool) {
	report := []exitReport{{}}
	control := make([]byte, unix.CmsgSpace(unix.SizeofUcred)+unix.CmsgSpace(2*4))
	for {
		n, controlSize, _, _, err := unix.Recvmsg(int(b.socket.Fd()), bytesOf(report...), control,
			unix.MSG_WAITALL|unix.MSG_CMSG_CLOEXEC)
		if err == unix.EINTR {
			continue
		}
		if err == nil {
			b.scratch.receive(control[:controlSize])
		}
		return report[0], n == len(bytesOf(report...))
	}
}

// Terminate sends TERM to the program and its descendants, in all their process groups. The sandbox then lasts until
// they have ended, or until Kill.
func (b *Sandbox) Terminate() error {
	groups := b.processGroups()
	if len(groups) == 0 { // the program may still be starting
		return b.sendSignal(awaitAllFlag | byte(unix.SIGTERM))
	}

	if err := b.sendSignal(awaitAllFlag); err != nil {
		return err
	}
	for _, group := range groups {
		_ = unix.Kill(-group, unix.SIGTERM) // it may have ended
	}
	return nil
}

// processGroups returns the groups of the program's processes. They contain no others, because the program has a
// session of its own.
func (b *Sandbox) processGroups() (groups []int) {
	for range 2 { // a search misses a process whose parent ends meanwhile
		for _, pid := range processTree(b.pid1.Pid)[1:] {
			if group, ok := b.programGroupOf(pid); ok {
				groups = append(groups, group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// programGroupOf returns the process group of a process of the sandbox, unless it is that of process 1 and the
// connector. The group is above 1, because for kill(2), 0 and -1 mean the runner's group and all processes.
func (b *Sandbox) programGroupOf(pid int) (group int, ok bool) {
	group, err := unix.Getpgid(pid)
	return group, err == nil && group > 1 && group != b.pid1.Pid
}

// processNames returns the name of each living process that the program has started. It reads only /proc/PID/status,
// because cmdline and stat would wait for a process that waits for the drive.
func (b *Sandbox) processNames() (names []string) {
	for _, pid := range processTree(b.pid1.Pid) {
		if _, ok := b.programGroupOf(pid); !ok {
			continue
		}

		if status := procstat.ReadStatus(pid); status != "" && !status.HasState(procstat.Zombie) {
			names = append(names, status.Field("Name"))
		}
	}
	return names
}
