package control

import "context"

// ctxMutex is a mutex for long operations. A goroutine stops waiting for it when its context ends.
type ctxMutex chan struct{}

func newCtxMutex() ctxMutex { return make(ctxMutex, 1) }

// lock locks t. It returns an error only if ctx ends first.
func (t ctxMutex) lock(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return waitError(ctx)
	}
}

func (t ctxMutex) unlock() { <-t }
