package planecmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli/human"
	"dfs/sched/control"
)

// The limits of a task that names none.
const (
	defaultTaskMemory = 512 << 20
	defaultTaskOutput = 64 << 20
)

const oldTextNote = "a retry runs the old text of a submitted script; after an edit, submit it again"

// neededLimits finds limits under which unsuccessful tasks can succeed. It doubles each limit that a task has exceeded.
// One command gives all tasks the same limits, so none is lower than that of any of the tasks.
type neededLimits struct {
	memory  int64
	timeout time.Duration

	exceeded     map[string]bool // by the name of the flag
	anyRetryable bool            // "task retry" can help one of the failed tasks
}

// exceededLimit returns the flag of the limit that has ended a task, or "".
func exceededLimit(t control.TaskInfo) string {
	switch {
	case t.State != "failed":
		return ""
	case t.Cause == "timed out" && !strings.Contains(t.Error, "quota"): // no flag raises a quota
		return "timeout"
	case t.Cause == "out of CPU time":
		return "cpu"
	case t.Cause == "too much output":
		return "output"
	case t.Cause == "out of memory" || strings.Contains(t.Error, "--memory gives"): // also for a full /tmp
		return "memory"
	}
	return ""
}

// add takes an ended task into account.
func (n *neededLimits) add(t control.TaskInfo) {
	if t.State == "done" {
		return
	}

	memory := cmp.Or(t.MemoryLimit, defaultTaskMemory)
	timeout := time.Duration(t.TimeLimit * float64(time.Second))
	flag := exceededLimit(t)
	switch flag {
	case "memory":
		memory *= 2
	case "timeout":
		timeout *= 2
	}
	n.memory = max(n.memory, memory)
	n.timeout = max(n.timeout, min(cmp.Or(timeout, control.Unlimited), control.Unlimited))

	if n.exceeded == nil {
		n.exceeded = map[string]bool{}
	}
	n.exceeded[flag] = true
	n.anyRetryable = n.anyRetryable || (flag != "cpu" && flag != "output")
}

// retryFlags returns the flags of "task retry" that raise the exceeded limits, each after a space.
func (n *neededLimits) retryFlags() string {
	var limits control.RetryLimits
	if n.exceeded["memory"] {
		limits.Memory = n.memory
	}
	if n.exceeded["timeout"] {
		limits.Timeout = n.timeout
	}
	return limits.Flags()
}

// raiseFlags raises the exceeded limits in the flags of "run", for the command that repeats the tasks.
func (n *neededLimits) raiseFlags(c *cobra.Command) {
	words := strings.Fields(n.retryFlags())
	if n.exceeded["cpu"] {
		limit, _ := parseOptionalDuration(c.Flag("cpu").Value.String()) // it was parsed before
		words = append(words, "--cpu", (2 * limit).String())
	}
	if n.exceeded["output"] {
		limit, _ := human.ParseSize(c.Flag("output").Value.String()) // 0 without the flag
		words = append(words, "--output", fmt.Sprint(2*cmp.Or(limit, defaultTaskOutput)))
	}

	for ; len(words) > 0; words = words[2:] {
		_ = c.Flags().Set(strings.TrimPrefix(words[0], "--"), words[1]) // these flags take any text
	}
}

// printBatchRetry prints the command that retries the unsuccessful tasks of a batch. id is any of its tasks.
func (n *neededLimits) printBatchRetry(c *cobra.Command, id string) {
	if n.exceeded["cpu"] || n.exceeded["output"] {
		printNote(c, "a retry keeps --cpu and --output, so submit the tasks that have exceeded them again, with more")
		if !n.anyRetryable {
			return
		}
	}
	printNote(c, oldTextNote)
	printRepeat(c, "dfsctl task retry --batch"+n.retryFlags()+" "+id)
}

// printRetryAdvice prints the command that retries a single task, if a higher limit can help it. A task with standard
// input cannot get that input again.
func printRetryAdvice(c *cobra.Command, t control.TaskInfo) {
	var needed neededLimits
	needed.add(t)
	if flags := needed.retryFlags(); flags != "" && !t.Fed {
		printNote(c, oldTextNote)
		printNote(c, "to run it again with a higher limit: dfsctl task retry"+flags+" "+t.ID)
	}
}
