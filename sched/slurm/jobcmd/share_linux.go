package jobcmd

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"dfs/sched/gpu"
	"dfs/sched/slurm"
)

// The resources of a job. Unit i of cardResource is the job's card with the i-th lowest index.
const cpuResource, cardResource = "CPUs", "GPUs"

// heldVariable has the number of units that are held by the steps within which a process runs.
func heldVariable(resource string) string { return "DFS_SLURM_HELD_" + strings.ToUpper(resource) }

// share is the part of a job that a step gets.
type share struct {
	cpus          int
	cards         gpu.Set
	held          reservation
	heldVariables []string // as NAME=VALUE
}

// awaitShare reserves the CPUs and cards of a step. srun may start anew in it, so no earlier action may have an effect.
func (j Job) awaitShare(step *slurm.Step) (s share, err error) {
	var jobCards gpu.Set
	if j.Cards != nil {
		jobCards = *j.Cards
	}
	cardCount := step.CardCount(jobCards.Len())
	if cardCount > jobCards.Len() {
		return s, fmt.Errorf("this step needs more GPUs (%d) than its job has (%d)", cardCount, jobCards.Len())
	}
	s.cpus = step.CPUCount(j.CPUs, cardCount)

	var demands []demand
	if !step.SharesCPUs() {
		demands = append(demands, demand{cpuResource, s.cpus, j.CPUs})
	}
	if !step.SharesCards() && cardCount > 0 {
		demands = append(demands, demand{cardResource, cardCount, jobCards.Len()})
	}
	if len(demands) == 0 {
		s.cards = jobCards.First(cardCount)
		return s, nil
	}

	for _, d := range demands {
		held, _ := strconv.Atoi(os.Getenv(heldVariable(d.resource))) // 0 outside a step
		if held+d.count > d.total {
			return s, fmt.Errorf("this step would wait forever for the %s of the step that calls it; add --overlap",
				d.resource)
		}
		s.heldVariables = append(s.heldVariables, fmt.Sprint(heldVariable(d.resource), "=", held+d.count))
	}

	s.held, err = j.reserve(demands, func() { announceWait(step, demands) })
	if err != nil {
		return s, fmt.Errorf("cannot reserve resources for the step: %w", err)
	}
	for _, unit := range s.held.units[cardResource] {
		s.cards |= 1 << jobCards.Indexes()[unit]
	}
	return s, nil
}

func announceWait(step *slurm.Step, demands []demand) {
	if step.Quiet {
		return
	}
	if d := demands[0]; d.resource == cpuResource && d.count > 1 && d.count == d.total && step.CPUs == 0 {
		warn("this step waits for all %d CPUs of the job; with --exact or -c, steps can run in parallel", d.count)
		return
	}

	var parts []string
	for _, d := range demands {
		parts = append(parts, fmt.Sprintf("%d of the job's %d %s", d.count, d.total, d.resource))
	}
	warn("this step waits until %s are free", strings.Join(parts, " and "))
}
