// Package clock provides the clock that leases are measured by, and ways to wait.
package clock

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ended first. On standby, a wait of a second or more lasts until the
// following tick.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	if d >= time.Second && OnStandby(ctx) {
		d = time.Until(time.Now().Add(d).Truncate(StandbyTick).Add(StandbyTick))
	}
	t := time.NewTimer(d)
	defer t.Stop()
	defer suspendSimulatorOf(ctx).Wait()
	return Await(ctx, t.C)
}

// Await waits until it can receive from c. It returns false if ctx ended first.
func Await[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// Wake sends to c without waiting. If c is full, its receiver has a wake-up pending already.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may be sent to c.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// ChangeBroadcaster wakes waiting goroutines when a value has changed. The lock that guards the value must guard the
// ChangeBroadcaster too. The zero value is ready.
type ChangeBroadcaster struct{ next chan struct{} }

// C returns a channel that the next Send closes. Call it before you read the value, under the same lock.
func (b *ChangeBroadcaster) C() <-chan struct{} {
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Send wakes every goroutine that waits on a channel from C.
func (b *ChangeBroadcaster) Send() {
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}
