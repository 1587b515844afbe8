//go:build !unix

package main

// allowBackgroundReads does nothing: only Unix stops background jobs that read.
func allowBackgroundReads() {}
