// Package goapi tests that programs which use the Go API of the last release still compile. The released packages
// are osmodel/..., sched/control and sched/client. Types of other packages belong to the API if it names them.
//
// It also compares the HTTP routes and the fields of JSON documents with those of that release.
package goapi
