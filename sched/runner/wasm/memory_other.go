//go:build !linux

package wasm

import "context"

// withMmapAllocator does nothing here: the memory of modules is in the Go heap.
func withMmapAllocator(ctx context.Context) context.Context { return ctx }
