// Package suspend tells when the machine is about to be suspended, and when it is back.
package suspend

import "context"

// Sleeper is told of suspensions, in turn.
type Sleeper interface {
	// Sleep is called before the machine is suspended, which waits for it, but only for a few seconds (logind's
	// InhibitDelayMaxSec; two on Windows).
	Sleep(ctx context.Context)
	// Wake is called when the machine runs again.
	Wake()
}
