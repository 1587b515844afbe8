// Package sched runs users' programs on the peers of the cluster. A program that was submitted for running is a task,
// and one run of a task is an attempt. Each peer has a daemon (dfsd), which has the Raft log and the replicated state,
// and a sidecar (dfsplane), which schedules and starts the programs.
//
// This is the path of "dfsctl run hello.py":
//
//  1. dfsctl sends the program to the sidecar of its machine (sched/control). The sidecar proposes a Submit op
//     (sched/plane) through its connection to the daemon (sched/plane/link).
//  2. Every sidecar sees the new task in its peer's copy of the state, and computes which peer should run the task
//     (sched/assign). All sidecars use the same rules, and learn the loads of peers by gossip.
//  3. The sidecar of the chosen peer proposes a Take op (sched/worker). If several peers do that, the first Take in
//     the log wins.
//  4. The winning sidecar waits for a free CPU (sched/runqueue), and runs the program in isolation (sched/launch,
//     sched/runner). It writes the program's output to a local file.
//  5. Meanwhile dfsctl asks its own sidecar for the output again and again. If the task runs on another peer, dfsctl's
//     sidecar fetches the output from that peer's sidecar (sched/control/task_output.go).
//  6. When the program ends, the sidecar that ran it proposes a Finish op with the exit code. The answer to dfsctl's
//     last request for output says how the task ended, and dfsctl exits with the task's exit code.
//
// The replicated state also has the objects that programs share: keys and values, queues, semaphores, resources and
// processes.
package sched
