package control

import "context"

// ctxMutex is a mutex for long operations. A goroutine stops waiting for it when its context ends.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

// lock locks t. It returns an error only if ctx ends first.
func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return waited(ctx)
	}
}

func (t turn) give() { <-t }
