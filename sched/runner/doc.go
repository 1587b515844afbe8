// Package runner runs an attempt of a task on this machine: a foreign program in a sandbox, with limits, and with a
// certain end.
//
//	r, err := runner.New(runner.Options{})
//	go r.Run(ctx)
//	p, err := r.Start(ctx, runner.Job{
//		ID: "7", Code: runner.Code{Program: []byte("def main(x): return x * x"), Function: "main", Args: []byte("[5]")},
//	})
//	out := p.Wait() // out.Result is 25
//
// Workers (here: processes with an interpreter) and sandboxes are the same binary as the program that calls New. So its
// main function must call Main first, which runs workers. Sandboxes begin even earlier, see package jail.
//
//	dfsplane                       each name with @ is a process of its own
//	├─ pool ──── @worker ───────── Starlark and wasm programs of one user, one after the other
//	└─ native ── @sandbox ──────── attempt: process 1 of its namespaces
//	                └─ program, and everything that it starts
//
// Package talk has the protocol between them, script the language and its library, wasm the modules, files the
// directories that both see, and jail the isolation. Auto tries Starlark first, and python3 for programs that Starlark
// cannot run, unless the first try has had an effect outside.
//
// # Layers
//
// Each layer protects in case the one before it has a hole. Job.Weaker allows a machine to lack the layers marked *. If
// another one is missing, the job is refused with an error that says what to do.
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
// Measured on two busy cores, the best of many runs; medians were twice that. A Starlark call in a warm worker takes 24
// µs, with a directory 27 µs, in a new worker 4 ms. A small wasm function takes 0.26 ms once it is compiled. `true` in
// a sandbox takes 6 ms (two starts of this binary 3, namespaces 1.6, the root 0.8), a python3 function 18 ms. Freezing
// a process tree takes 0.1 ms, thawing 0.03 ms, killing 0.7 ms. A warm worker takes 15 MB.
package runner
