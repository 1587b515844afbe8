package planecmd

import (
	"strings"

	"dfs/sched/control"
)

// confidentialNote returns a warning if a confidential task uses files on the drive, because other peers have copies of
// such files. Otherwise it returns "". program is the path of the task's program.
func (x *SubcommandFactory) confidentialNote(program string, req *control.TaskAsk) string {
	if !req.Confidential {
		return ""
	}

	var parts []string
	if len(req.Program) > 0 && program != "" && x.isOnDrive(program) {
		parts = append(parts, "its program")
	}
	if len(req.Inputs) > 0 {
		parts = append(parts, "its inputs")
	}
	if req.Dir != "" {
		parts = append(parts, "the directory it works in")
	}
	if req.Out != "" {
		parts = append(parts, "its output directory")
	}
	if req.Log != "" {
		parts = append(parts, "its log")
	}

	if len(parts) == 0 {
		return ""
	}
	return "note: on the drive, and so copied to other peers like any file: " + strings.Join(parts, ", ")
}
