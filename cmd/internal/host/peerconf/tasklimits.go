package peerconf

import (
	"strconv"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/cli/human"
	"dfs/net/fault"
)

// TaskLimits are the settings task-cpus and task-memory. The zero value gives tasks the whole machine.
type TaskLimits struct {
	CPUs    int   // 0: all
	NoTasks bool  // task-cpus is 0
	Memory  int64 // bytes; 0: all that is free
}

// IsTaskLimit reports whether a setting is part of TaskLimits.
func IsTaskLimit(name string) bool { return name == "task-cpus" || name == "task-memory" }

var taskCPUsSyntax = human.Keyword.OrOff("0").WithSynonyms("all", "auto", "unlimited")

func setTaskCPUs(c *Config, s string) error {
	n, err := strconv.Atoi(s)
	if s != "all" && (err != nil || n < 0) {
		return fault.New("task-cpus", fault.Invalid, "%q: a whole number, all, or 0 to take no tasks", s)
	}
	c.TaskLimits.CPUs = n
	c.TaskLimits.NoTasks = s != "all" && n == 0
	return nil
}

func setTaskMemory(c *Config, s string) (err error) {
	c.TaskLimits.Memory, err = human.ParseSize(s)
	if err == nil && c.TaskLimits.Memory > 0 && c.TaskLimits.Memory < 1<<20 {
		return cli.Hint(fault.New("task-memory", fault.Invalid, "%d bytes are less than 1 MiB", c.TaskLimits.Memory),
			"give it a unit, such as 8G, or 0 for no limit")
	}
	return err
}
