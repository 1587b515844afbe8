// Package winfsp tests the drive of a Windows peer under Wine, which has no driver of WinFsp. The real dfsd.exe loads a
// stand-in for WinFsp's library (testdata/winfsp.c), and the tests send it the requests that programs would cause.
package winfsp
