package plane

import "strings"

// ForTrusting ends the Runtime of a task that also suits peers which have that runtime only for trusted tasks. It
// steers the task, and permits nothing: see package sched/trust.
const ForTrusting = "+trusting"

// OnlyForOwnTasks is the advice for a task that is not trusted, on a peer that has its runtime only for trusted ones.
const OnlyForOwnTasks = "without a sandbox, only dfsctl run by the user of dfsd dev gets python3 and commands"

// trustingShift moves the bit of a runtime in Report.Runtimes to that of its name with ForTrusting.
const trustingShift = 8

// PlainRuntime returns Runtime without ForTrusting.
func (s *Spec) PlainRuntime() string { return strings.TrimSuffix(s.Runtime, ForTrusting) }
