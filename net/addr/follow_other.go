//go:build !linux

package addr

import "context"

// watchChanges sends an event now and then: these systems are asked, which is cheap.
func watchChanges(ctx context.Context, events chan<- struct{}) { pollChanges(ctx, events) }
