// Package runner runs an untrusted program on this machine, isolated and with limits. When the attempt ends, none of
// its processes is left.
//
//	r, err := runner.New(runner.Options{})
//	go r.Run(ctx)
//	p, err := r.Start(ctx, runner.Job{
//		ID:   "7",
//		Code: runner.Code{Program: []byte("def main(x): return x * x"), Function: "main", Args: []byte("[5]")},
//	})
//	out := p.Wait() // out.Result is 25
//
// Starlark and wasm programs run in a worker. In this package, a worker is a child process with an interpreter; it is
// unrelated to package sched/worker. All other programs run in a sandbox. Workers and sandboxes are started from the
// same binary that calls New. So the main function of that binary must call Main first.
//
//	dfsplane                       each name with @ is a process of its own
//	├─ pool ──── @worker ───────── Starlark and wasm programs of one user, one after the other
//	└─ native ── @sandbox ──────── attempt: process 1 of its namespaces
//	                └─ program, and everything that it starts
//
// Package talk is the protocol between the runner and its children. Package script runs Starlark, and package wasm runs
// WebAssembly. Package files gives both access to directories. Package jail isolates the processes.
//
// The runtime Auto tries a source file as Starlark first. If that fails before the program has had any effect, Auto
// runs the file with python3.
//
// # Layers
//
// The layers of isolation overlap, so one hole is not enough to escape. With Job.Weaker, a machine may lack the layers
// marked *. If any other layer is missing, the job is refused with an error that says what to do.
//
//	                          worker                        sandbox
//	memory                    RLIMIT_DATA                   control group, 1 or 2 *; python3 also RLIMIT_DATA
//	number of processes       no system call for another    control group *
//	CPU time                  measured here, then SIGKILL   the same
//	wall time                 measured here, then SIGKILL   measured here, then SIGTERM, and SIGKILL after Job.Grace
//	other processes           they have no names inside     process namespace; Landlock's signal scope
//	files                     os.Root below the binds;      a root of its own: the system read-only, /tmp in memory,
//	                          Landlock                      the binds; Landlock *
//	network, host's sockets   no system call for them       network namespace, connects inside only
//	the kernel                about 190 calls, none that    about 250 calls; no capabilities, no new privileges
//	                          start or reach another
//	left-overs                one process                   the kernel ends a namespace with its first process
//
// A program runs as its submitter if dfsplane runs as root, and otherwise as the user of dfsplane. It accesses files as
// that user, without the powers of root. These are not prevented: side channels of the processor, holes in the allowed
// system calls, and competition for disk and memory bandwidth. Processes are isolated, not machines. On Windows,
// workers have a limit of memory. Commands run in a Job Object if the job allows weaker sandboxes, and can access all
// files and the network.
//
// # Costs
//
// These are the best of many runs on two busy cores; the medians were twice as long. A Starlark call takes 24 µs in a
// running worker (27 µs with a directory), and 4 ms in a new worker. A small wasm function takes 0.26 ms once it is
// compiled. `true` in a sandbox takes 6 ms: 3 ms for two starts of this binary, 1.6 ms for the namespaces, and 0.8 ms
// for the root directory. A python3 function takes 18 ms. Freezing a process tree takes 0.1 ms, thawing 0.03 ms,
// killing 0.7 ms. A warm worker takes 15 MB.
package runner
