package runner

import (
	"path"
	"strings"

	"dfs/sched/runner/jail"
)

// lostFiles are the files that have ended with a sandbox. See jail.ExitInfo.
type lostFiles struct{ inHome, inDir []string }

// reportLostFiles makes a successful attempt fail if it has lost files, unless its job allows that. All other attempts
// get notes.
func (p *Process) reportLostFiles(out Outcome) Outcome {
	lines := p.lost.describe(p.job.HomeFlag)
	if len(lines) == 0 {
		return out
	}

	if p.job.MayLoseFiles || out.Cause != Exited || out.ExitCode != 0 {
		for _, line := range lines {
			p.note(line)
		}
		return out
	}

	if out.Err != "" {
		lines = append(lines, out.Err)
	}
	out.Err = "the program ended with 0, but " + strings.Join(lines, "\n") + "\n" + lostFilesAdvice
	if p.job.NoSandbox {
		out.Err += "$TMPDIR"
	} else {
		out.Err += "/tmp, and --env HOME=/tmp puts the home there"
	}
	out.ExitCode = 1
	out.LostFiles = true
	return out
}

const lostFilesAdvice = "--out DIR keeps the files that a task writes into $DFS_OUT; scratch files belong in "

// describe returns a line for each directory that had files.
func (l lostFiles) describe(homeFlag string) (lines []string) {
	if len(l.inDir) > 0 {
		lines = append(lines, "files in the task's temporary working directory are lost ("+listLostFiles("", l.inDir)+
			"); to keep them, start it from a directory of the drive")
	}

	if len(l.inHome) > 0 {
		advice := "write them to the drive"
		if homeFlag != "" {
			advice = "pass your home with " + homeFlag
		}
		lines = append(lines,
			"files in the task's private home are lost ("+listLostFiles("~", l.inHome)+"); to keep them, "+advice)
	}
	return lines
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
	return oneLine(strings.Join(list, ", "))
}
