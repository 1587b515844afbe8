// Package runner runs an untrusted program on this machine, isolated and with limits. One run is called an attempt.
// When the attempt ends, none of its processes is left.
//
//	r, err := runner.New(runner.Options{})
//	go r.Run(ctx)
//	p, err := r.Start(ctx, runner.Job{
//		ID:   "7",
//		Code: runner.Code{Program: []byte("def main(x): return x * x"), Function: "main", Args: []byte("[5]")},
//	})
//	out := p.Wait() // out.Result is 25
//
// There are two ways to run a program:
//
//   - Starlark and wasm programs run in a worker. In this package, a worker is a child process with an interpreter; it
//     is unrelated to package sched/worker. A pool keeps workers for reuse.
//   - All other programs, such as commands and python3 scripts, run in a sandbox: a new set of Linux namespaces.
//
// To start a worker, the runner executes its own binary again, with the argument @worker. So the main function of that
// binary must call Main first. Sandboxes are forks of one such process, the spawner.
//
//	dfsplane                       each name with @ is a process of its own
//	├─ pool ──── @worker ───────── Starlark and wasm programs of one user, one after the other
//	└─ native ┬─ @sandbox ──────── the spawner
//	          └─ @sandbox ──────── attempt: process 1 of its namespaces
//	                ├─ program, and everything that it starts
//	                └─ @connect ── carries out the program's connect calls, if it makes any
//
// Package protocol has the messages between the runner and its children. Package script runs Starlark, and package wasm
// runs WebAssembly. Package files gives both access to directories. Package jail isolates the processes.
//
// Starlark is a dialect of Python that starts much faster than python3. But it gives other answers, so sched/control
// chooses the language of a script before it runs, and Job.Runtime names it.
//
// # Layers
//
// The table shows how each resource is limited or hidden. The layers of isolation overlap, so one hole is not enough to
// escape. If the machine lacks a layer, the job is refused with an error that says what to do. With Job.Weaker, the
// layers marked * are optional. A bind is a directory of the machine that the program may see (type Bind).
//
//	                          worker                        sandbox
//	memory                    RLIMIT_DATA                   cgroup v1 or v2 *, or else RLIMIT_DATA
//	number of processes       cannot start processes        cgroup *
//	CPU time                  runner measures, then kills   the same
//	wall time                 runner measures, then kills   runner measures, sends SIGTERM, kills after Job.Grace
//	other processes           no system call reaches them   process namespace; Landlock's signal scope
//	files                     os.Root below the binds;      a root of its own: the system read-only, /tmp in memory,
//	                          Landlock                      the binds; Landlock *
//	network, host's sockets   no system call for them       network namespace; can connect only to its own sockets
//	the kernel                about 190 system calls        about 250 system calls; no capabilities, no new privileges
//	left-over processes       there is only one process     the kernel ends a namespace with its first process
//
// If dfsplane runs as root, a program runs as the user who submitted it. Otherwise it runs as the user of dfsplane. It
// accesses files as that user, and never has root's capabilities.
//
// The isolation is weaker than a virtual machine. It does not protect against side channels of the processor, holes in
// the allowed system calls, or competition for disk and memory bandwidth.
//
// Windows has far fewer layers. Workers have a limit of memory. Commands run only with Job.Weaker. They run in a Job
// Object, and can access all files and the network.
package runner
