package blockstore

import "context"

// A full store keeps an allowance free, so that a file can be saved while its old contents still take their room.

// FlagUseAllowance is a flag in ExtentOwner.Off, like FlagScattered. Such a put may use the allowance. The flag is not
// stored.
const FlagUseAllowance = 2

type spaceLoanContextKey struct{}

// WithOverdraft returns a context whose writes may use up to the given bytes of each peer's allowance.
func WithOverdraft(ctx context.Context, bytes int64) context.Context {
	return context.WithValue(ctx, spaceLoanContextKey{}, bytes)
}

// OverdraftOf returns the bytes of WithOverdraft, or 0.
func OverdraftOf(ctx context.Context) int64 {
	bytes, _ := ctx.Value(spaceLoanContextKey{}).(int64)
	return bytes
}
