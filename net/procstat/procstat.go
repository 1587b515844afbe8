// Package procstat reads /proc about other processes, above all about the callers of a mount: their ancestry, their
// descriptors, locks and mappings, and the fields of stat and status that github.com/prometheus/procfs lacks.
//
// A process may have ended, or be hidden by a PID namespace or by permissions. On a system without /proc, all are
// hidden. Each function says what it returns then.
package procstat

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Tick is the unit of the times in the file. The kernel calls its inverse USER_HZ.
const Tick = 10 * time.Millisecond

// States of a process.
const (
	Running = 'R'
	Stopped = 'T'
	Zombie  = 'Z'
	Dead    = 'X'
)

// The numbers that the manual gives to the fields.
const (
	stateField       = 3
	userField        = 14
	systemField      = 15
	childUserField   = 16
	childSystemField = 17
	startField       = 22
	pendingField     = 31
	exitCodeField    = 52
)

// Stat has the fields of proc_pid_stat(5) that dfs uses.
type Stat struct {
	State      byte
	CPU        time.Duration // in user and system mode
	ChildCPU   time.Duration // of the children that the process has waited for
	StartTicks uint64        // after the boot
	Pending    uint64        // the pending signals; the lowest bit is signal 1
	ExitCode   uint64        // as waitpid(2) gives it
}

// Path returns the path of a file in the directory of a process or thread.
func Path(pid uint32, name string) string {
	return "/proc/" + strconv.FormatUint(uint64(pid), 10) + "/" + name
}

// Read returns the status of a process or thread. It blocks while that process is in execve.
func Read(pid int) (Stat, error) {
	text, err := os.ReadFile(Path(uint32(pid), "stat"))
	if err != nil {
		return Stat{}, err
	}

	return parse(text)
}

func parse(text []byte) (Stat, error) {
	// The second field is the program's name in parentheses, and may contain anything.
	nameEnd := bytes.LastIndexByte(text, ')')
	fields := strings.Fields(string(text[nameEnd+1:]))
	if nameEnd < 0 || len(fields) <= startField-stateField {
		return Stat{}, fmt.Errorf("incomplete status of a process: %q", text)
	}

	// Kernels have added the later fields over time, so a missing one counts as 0.
	number := func(field int) uint64 {
		if field-stateField >= len(fields) {
			return 0
		}
		n, _ := strconv.ParseUint(fields[field-stateField], 10, 64)
		return n
	}

	return Stat{
		State:      fields[0][0],
		CPU:        time.Duration(number(userField)+number(systemField)) * Tick,
		ChildCPU:   time.Duration(number(childUserField)+number(childSystemField)) * Tick,
		StartTicks: number(startField),
		Pending:    number(pendingField),
		ExitCode:   number(exitCodeField),
	}, nil
}

// HasEnded reports whether the process only waits for its parent to collect it.
func (s Stat) HasEnded() bool { return s.State == Zombie || s.State == Dead }
