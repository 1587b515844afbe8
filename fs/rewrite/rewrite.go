// Package rewrite stores sound data in a better way, while programs use it:
//
//	convert.go    as its layout asks: erasure-coded stripes, or replicas again
//	pack.go       small files together in one extent
//	defrag.go     many small extents as few large ones
//	encrypt.go    encrypted, if it is older than the cluster's key
//	balance.go    on emptier peers
//	surplus.go    without copies that it no longer needs
//	align.go      on the same peers for all files that share it
//	relayout.go   with the new layout of a directory above it
//	moved.go      with the layout of the directory that it was moved to
//
// Each of them is a walk that reads a view, writes and syncs the new data, and proposes an op that compares the old
// records. So a program's write always wins, and a walk may be interrupted at any time. The steps are those of package
// repair.
package rewrite

import (
	"dfs/cluster/job"
	"dfs/fs/repair"
)

// Rewriter does the walks. Two walks of one kind must not run at the same time.
type Rewriter struct {
	keeper     *repair.Keeper
	o          repair.Options
	moving     job.Rate // of Balance and Align
	encryption job.Rate // of Encrypt
}

// New returns a Rewriter with the options and the session of k.
func New(k *repair.Keeper) *Rewriter {
	o := k.Options()
	return &Rewriter{keeper: k, o: o, moving: job.Rate{Limit: o.Rate}, encryption: job.Rate{Limit: o.Rate}}
}
