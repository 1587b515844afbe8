// Package cpu simulates processes that share one or several CPUs under a discipline of osmodel/cpu/discipline. It
// measures waiting, turnaround and response time, throughput and utilisation.
//
// These conventions decide results:
//
//   - Ties go to the earlier arrival, then to the earlier line of the trace.
//   - At one instant, arrivals and ends of I/O enter the ready queue before the preempted process.
//   - A context switch is free unless Options.SwitchCost is set. Then each change from one process to another costs
//     that much before the new process runs.
//   - Turnaround is completion - arrival. Waiting is turnaround without CPU and I/O bursts. Response is first run -
//     arrival.
//
// Time is in whole ticks. A problem with fractions has Decimals.
package cpu

import (
	"errors"
	"fmt"

	"dfs/osmodel/cpu/discipline"
)

// Process is a line of a trace.
type Process struct {
	ID       string
	Arrival  int64
	Bursts   []int64 // CPU, I/O, CPU and so on: an odd number of bursts, each at least 1
	Priority int     // tickets for lottery and stride, nice for cfs and eevdf
}

// Options choose and tune the schedule.
type Options struct {
	discipline.Options
	SwitchCost int64 // ticks of a context switch
	Predict    bool  // sjf and srtf: estimate the next burst by an exponential average of earlier ones
	Trace      bool  // fill in Result.Steps
	CPUs       int   // CPUs with one common queue, default 1; several exclude SwitchCost and Trace

	Decimals Decimals // of the problem: means, throughput and drawings are in its unit
}

// Span is a time with one activity: [Start, End).
type Span struct {
	ID         string // "" unless Kind is Run or IO
	Kind       Kind
	Start, End int64
	CPU        int // from 0 on
}

// Kind is the activity of a Span.
type Kind uint8

// The activities of a CPU, and IO, which a process does without one.
const (
	Run Kind = iota
	Idle
	Switch
	IO
)

// Times are the measures of a process.
type Times struct {
	ID                            string
	Waiting, Turnaround, Response int64
	Completion                    int64
}

// Means are the means over all processes.
type Means struct{ Waiting, Turnaround, Response float64 }

// Step is a decision of the scheduler, for readers who follow the schedule.
type Step struct {
	Time    int64
	Event   string   // such as "P1 arrives", "P2 preempted", "P2 runs"
	Running string   // "" if the CPU is idle
	Ready   []string // in the order in which they entered
}

// Result is a finished schedule.
type Result struct {
	Processes   []Times // in the order of the trace
	Mean        Means
	Gantt       []Span   // for each CPU without gaps from the first arrival to the last completion; neighbours differ
	Away        []Span   // bursts of I/O in the order in which they began; their Kind is IO
	Makespan    int64    // from the first arrival to the last completion
	Busy        int64    // ticks spent running processes
	Switches    int      // from one process to another
	Throughput  float64  // processes per tick
	Utilisation float64  // Busy / Makespan, over all CPUs
	Steps       []Step   // only with Options.Trace
	Decimals    Decimals // as in Options
}

// Limits of a simulation.
const (
	MaxProcesses = 100_000
	MaxTicks     = 1_000_000_000_000 // of all bursts together, and of each arrival, quantum and cost
	MaxDecisions = 1_000_000
	MaxCPUs      = 1024
)

// ErrTooLong means that the schedule has more than MaxDecisions decisions. A longer quantum makes it shorter.
var ErrTooLong = errors.New("cpu: the schedule has too many slices, take a longer quantum")

// Simulate runs processes to completion. Equal arguments give equal results.
func Simulate(processes []Process, opts Options) (Result, error) {
	return runSimulation(processes, opts, nil)
}

func runSimulation(processes []Process, opts Options, observe func(Moment) bool) (Result, error) {
	if err := Validate(processes, opts); err != nil {
		return Result{}, err
	}
	q, err := discipline.New(opts.Options)
	if err != nil {
		return Result{}, err
	}

	m := newSimulator(processes, opts, q)
	m.observe = observe
	for m.unfinishedCount > 0 {
		m.decisionCount++
		if m.decisionCount > MaxDecisions {
			return Result{}, ErrTooLong
		}
		m.step()
	}
	return m.result(), nil
}

// Validate returns an error if processes cannot run with these options.
func Validate(processes []Process, opts Options) error {
	if len(processes) > MaxProcesses {
		return fmt.Errorf("cpu: %d processes, at most %d", len(processes), MaxProcesses)
	}
	if opts.CPUs < 0 || opts.CPUs > MaxCPUs || (opts.CPUs > 1 && (opts.SwitchCost > 0 || opts.Trace)) {
		return fmt.Errorf("cpu: 1 to %d CPUs, and one alone if switches cost something or steps are kept", MaxCPUs)
	}
	for _, n := range []int64{opts.SwitchCost, opts.Quantum, opts.Aging, opts.Allotment, opts.Boost, opts.Latency,
		opts.Granularity} {
		if n < 0 || n > MaxTicks {
			return fmt.Errorf("cpu: an option is %d, want 0 to %d", n, int64(MaxTicks))
		}
	}

	seen := make(map[string]bool, len(processes))
	var total int64
	for _, p := range processes {
		if seen[p.ID] {
			return fmt.Errorf("cpu: process %s appears twice", p.ID)
		}
		seen[p.ID] = true
		if p.Arrival < 0 || p.Arrival > MaxTicks {
			return fmt.Errorf("cpu: %s arrives at %d, want 0 to %d", p.ID, p.Arrival, int64(MaxTicks))
		}

		if len(p.Bursts)%2 == 0 {
			return fmt.Errorf("cpu: %s has %d bursts: a process begins and ends with a CPU burst", p.ID, len(p.Bursts))
		}
		for _, b := range p.Bursts {
			if b < 1 || b > MaxTicks {
				return fmt.Errorf("cpu: %s has a burst of %d, want 1 to %d", p.ID, b, int64(MaxTicks))
			}
			total += b
			if total > MaxTicks {
				return fmt.Errorf("cpu: all bursts together exceed %d ticks", int64(MaxTicks))
			}
		}

		if err := discipline.Validate(opts.Name, discipline.Item{ID: p.ID, Priority: p.Priority}); err != nil {
			return fmt.Errorf("cpu: %w", err)
		}
	}
	return nil
}
