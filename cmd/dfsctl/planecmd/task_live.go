package planecmd

import (
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/net/cluster"
	"dfs/sched/control"
)

// addLiveUsage has the running ones of tasks measured.
func addLiveUsage(c *cobra.Command, tasks []control.TaskInfo) error {
	client, err := newPlaneClient(c)
	if err == nil {
		client.AddLiveUsage(c.Context(), tasks)
	}
	return err
}

// FormatLiveUsage returns two cells of a table. They have "-" for a task that does not run, and "?" for a figure that
// is unknown.
func FormatLiveUsage(usage *control.LiveUsage) (cpu, memory string) {
	if usage == nil {
		return "-", "-"
	}

	cpu, memory = "?", "?"
	if usage.CPU != nil {
		cpu = time.Duration(*usage.CPU * float64(time.Second)).Round(10 * time.Millisecond).String()
	}
	if usage.Memory != nil {
		memory = cluster.FormatBytes(*usage.Memory)
	}
	return cpu, memory
}

// sumLiveUsage returns the usage of the running tasks together, or nil if none runs. A sum is unknown if a part is.
func sumLiveUsage(tasks []control.TaskInfo) (sum *control.LiveUsage) {
	for _, t := range tasks {
		switch {
		case t.Live == nil:
		case sum == nil:
			sum = new(*t.Live)
		default:
			sum.CPU = addIfKnown(sum.CPU, t.Live.CPU)
			sum.Memory = addIfKnown(sum.Memory, t.Live.Memory)
		}
	}
	return sum
}

func addIfKnown[N int64 | float64](a, b *N) *N {
	if a == nil || b == nil {
		return nil
	}
	return new(*a + *b)
}

// formatTaskTimes returns the line "times" of task info.
func formatTaskTimes(t control.TaskInfo) string {
	times := "waited " + formatSeconds(t.Waiting) + ", ran " + formatSeconds(t.Execution)
	if t.Live != nil && t.Live.CPU == nil {
		return times + ", CPU time unknown: " + cli.Printable(t.Live.Error)
	}
	return times + ", " + formatSeconds(t.CPU) + " of CPU"
}
