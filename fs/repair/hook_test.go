package repair_test

import (
	"sync"

	"dfs/fs/meta"
)

// oneAtATime makes a hook safe for repairRig.beforeOp, which the repairer's goroutines call concurrently.
func oneAtATime(hook func(meta.Op)) func(meta.Op) {
	var mu sync.Mutex
	return func(op meta.Op) {
		mu.Lock()
		defer mu.Unlock()
		hook(op)
	}
}
