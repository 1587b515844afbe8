package repair_test

import (
	"sync"

	"dfs/fs/meta"
)

// oneAtATime makes a hook safe for rig.before, which the repairer's goroutines call at the same time.
func oneAtATime(hook func(meta.Op)) func(meta.Op) {
	var mu sync.Mutex
	return func(op meta.Op) {
		mu.Lock()
		defer mu.Unlock()
		hook(op)
	}
}
