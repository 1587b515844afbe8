package slurm

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// stepSymbol is compiled on demand, because most steps name no file.
var stepSymbol = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`%%|%\d*[jJAaxuNstn]`) })

// Files returns the files for the standard input, output and error of the step with this number, as seen from the
// working directory of srun. An empty name stands for the stream of srun itself.
func (s *Step) Files(getenv func(string) string, id int) (stdin, stdout, stderr string) {
	return s.fileName(s.stdin, getenv, id),
		s.fileName(s.stdout, getenv, id),
		s.fileName(cmp.Or(s.stderr, s.stdout), getenv, id)
}

func (s *Step) fileName(value string, getenv func(string) string, id int) string {
	switch {
	case value == "", value == "-", value == "0", strings.EqualFold(value, "all"): // 0 is the number of the task
		return ""
	case strings.EqualFold(value, "none"):
		return string(Discard)
	case strings.Contains(value, `\`): // it turns all symbols off
		return strings.ReplaceAll(value, `\`, "")
	}

	isPerTask := false
	name := stepSymbol().ReplaceAllStringFunc(value, func(match string) string {
		digits, symbol := match[1:len(match)-1], Symbol(match[len(match)-1:])
		isPerTask = isPerTask || symbol == taskNumber || symbol == nodeNumber || symbol == Node
		return stepFact(symbol, digits, getenv, id)
	})

	if isPerTask && !path.IsAbs(name) { // Slurm opens such a file where the task runs
		return path.Join(s.Dir, name)
	}
	return name
}

// stepFact returns the text for a symbol. digits is the width of a number.
func stepFact(symbol Symbol, digits string, getenv func(string) string, id int) string {
	number := func(text string) string {
		n, _ := strconv.ParseUint(text, 10, 64) // 0 if the script has removed the variable
		return padNumber(n, digits)
	}

	job := getenv("SLURM_JOB_ID")
	switch symbol {
	case JobID:
		return number(job)
	case StepID:
		return fmt.Sprint(number(job), ".", id)
	case ArrayID:
		return number(cmp.Or(getenv("SLURM_ARRAY_JOB_ID"), job))
	case Index:
		return number(cmp.Or(getenv(IndexVariable), fmt.Sprint(uint64(NoIndex))))
	case stepNumber:
		return padNumber(uint64(id), digits)
	case taskNumber, nodeNumber:
		return padNumber(0, digits)
	case JobName:
		return getenv("SLURM_JOB_NAME")
	case User:
		return cmp.Or(getenv("SLURM_JOB_USER"), getenv("USER"))
	case Node:
		return getenv("SLURMD_NODENAME")
	}
	return "%"
}
