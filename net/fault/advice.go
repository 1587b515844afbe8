package fault

import (
	"errors"
	"fmt"
)

// Advise attaches one next step to err, for the user: a command to try, or a setting to change. Call it where the
// step is known; the commands print it. The outermost advice wins. Advise of nil is nil.
func Advise(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &advisedError{err, fmt.Sprintf(format, args...)}
}

type advisedError struct {
	error
	nextStep string
}

func (a *advisedError) Unwrap() error { return a.error }

// NextStep returns the advice in err's chain, or "" if there is none.
func NextStep(err error) string {
	var a *advisedError
	if errors.As(err, &a) {
		return a.nextStep
	}
	return ""
}

// WithoutAdvice returns err without the advice around it.
func WithoutAdvice(err error) error {
	for {
		a, ok := err.(*advisedError)
		if !ok {
			return err
		}
		err = a.error
	}
}
