//go:build linux && cgo && fuse3

package winfsp

// refusedAdvice says where to look when libfuse refuses a mount.
const refusedAdvice = "see standard error for the reason from libfuse"

// currentRequest returns no request: libfuse passes everything as arguments.
func currentRequest() *driverRequest { return &driverRequest{} }

// hasAppeared returns true, because libfuse mounts before it calls Init.
func hasAppeared(string) bool { return true }

// managedPoint returns false, because only Windows has a mount manager.
func managedPoint(string) (spelling string, ok bool) { return "", false }
