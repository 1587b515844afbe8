// Package sched runs programs, called tasks, on the peers of the cluster that suit them best. This is the path of a
// task:
//
//   - dfsctl submits it to the sidecar (sched/control), which proposes it to the replicated log (sched/plane) over a
//     connection to the daemon (sched/plane/link).
//   - Every peer computes which peer should run the task, from the log and from hints about load (sched/assign).
//   - The worker of that peer (sched/worker) lets the task take turns with other tasks (sched/queue), and runs it in a
//     sandbox (sched/runner, connected by sched/launch).
//
// The log also keeps the things that programs share: memory, queues, semaphores, resources and processes.
package sched
