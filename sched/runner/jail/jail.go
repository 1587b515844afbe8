// Package jail isolates processes with several layers of the kernel.
//
// A worker runs the Starlark and wasm interpreters. The parent calls StartWorker, and the worker then calls Confine.
// The interpreters already restrict their programs; the kernel's layers guard against bugs in the interpreters. A
// worker cannot start programs, open sockets, or open files outside the given directories, and its memory is limited.
//
// A sandbox (Start) runs any program.
package jail

import "dfs/sched/runner/files"

// Bind is a directory that a program sees.
type Bind = files.Bind
