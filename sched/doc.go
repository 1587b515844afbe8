// Package sched runs programs, called tasks, on the peers of the cluster that suit them best. This is the path of a
// task:
//
//   - dfsctl submits it to the sidecar (sched/control), which proposes a Submit op (sched/plane) through its connection
//     to the daemon (sched/plane/link).
//   - Every peer computes which peer should run the task, from the log and from hints about load (sched/assign).
//   - The worker of that peer (sched/worker) takes the task and waits for a free CPU slot (sched/queue). Then it runs
//     the program in isolation (sched/launch, sched/runner).
//
// The log also stores the objects that programs share: keys and values, queues, semaphores, resources and processes.
package sched
