package state

import (
	"fmt"
	"runtime/debug"
)

// PanicError is the error that Try returns for a panic.
type PanicError struct {
	Value any
	Stack []byte
}

func (p *PanicError) Error() string { return fmt.Sprintf("panic: %v", p.Value) }

// Try runs fn on tx. It keeps fn's writes only if fn returns nil. An error drops them all, and so does a panic, which
// Try returns as a *PanicError. A part whose bugs must not stop other parts applies its proposals in Try.
func Try(tx Tx, fn func(Tx) error) (err error) {
	overlay := newProposalWriteOverlay(tx)
	overlay.unlimited = true // tx enforces the limits itself
	defer func() {
		if v := recover(); v != nil {
			err = &PanicError{v, debug.Stack()}
		}
	}()
	if err := fn(overlay); err != nil {
		return err
	}
	return overlay.flush()
}
