package runner

import (
	"path"
	"strings"

	"dfs/sched/runner/jail"
)

// noteLostFiles names the files that have ended with the sandbox.
func (p *Process) noteLostFiles(exit jail.ExitInfo) {
	if len(exit.LostInDir) > 0 {
		p.note("files in the task's temporary working directory are lost (" + listLostFiles("", exit.LostInDir) +
			"); to keep them, start it from a directory of the drive")
	}

	if len(exit.LostInHome) > 0 {
		advice := "write them to the drive"
		if p.job.HomeFlag != "" {
			advice = "pass your home with " + p.job.HomeFlag
		}
		p.note("files in the task's private home are lost (" + listLostFiles("~", exit.LostInHome) +
			"); to keep them, " + advice)
	}
}

// listLostFiles joins the first few names. It shortens long ones, so that the advice fits into the note.
func listLostFiles(dir string, names []string) string {
	const bytesMax = 60
	var list []string
	for _, name := range names {
		name = path.Join(dir, name)
		if len(name) > bytesMax {
			name = "..." + strings.ToValidUTF8(name[len(name)-bytesMax:], "")
		}
		list = append(list, name)
	}

	if len(list) == jail.LostFilesMax {
		list[len(list)-1] = "and more"
	}
	return strings.Join(list, ", ")
}
