package addr

import (
	"context"
	"time"
)

// Stagger is how long First waits for one address before it tries the next one as well.
const Stagger = 200 * time.Millisecond

// First tries the addresses of one machine until one succeeds, and returns that success and its address. It begins with
// the first address. Each further one follows when an earlier one fails, or after Stagger. So an address that does not
// answer costs a fraction of a second.
//
// Once one has succeeded, the contexts of the others end, and drop receives what they still return. All calls of try
// have ended when First returns. Without a success it returns an error for each address, in order, and "".
func First[T any](
	ctx context.Context, addrs []string, try func(ctx context.Context, addr string) (T, error), drop func(T),
) (first T, winner string, errs []error) {
	type attemptResult struct {
		i     int
		value T
		err   error
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attemptResult, len(addrs))
	errs = make([]error, len(addrs))

	started := 0
	finished := 0
	startNext := func() {
		if started < len(addrs) && winner == "" && ctx.Err() == nil {
			i := started
			started++
			go func() {
				got, err := try(ctx, addrs[i])
				results <- attemptResult{i, got, err}
			}()
		}
	}

	tick := time.NewTicker(Stagger)
	defer tick.Stop()
	for startNext(); finished < started; {
		select {
		case r := <-results:
			finished++
			switch {
			case r.err != nil:
				errs[r.i] = r.err
				startNext()
				tick.Reset(Stagger)
			case winner == "":
				first, winner = r.value, addrs[r.i]
				cancel()
			default:
				// Another address has won already.
				drop(r.value)
			}
		case <-tick.C:
			startNext()
		}
	}

	if winner != "" {
		return first, winner, nil
	}
	for i := range errs {
		if errs[i] == nil { // never tried: ctx ended first
			errs[i] = ctx.Err()
		}
	}
	return first, "", errs
}
