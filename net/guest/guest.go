// Package guest lets a server tell a mount that a thread works for a guest: a client without an account on the
// machine. The trash then records an unknown user instead of the server's.
//
// The kernel passes a mount only the numbers of a call's user, group and thread. So the mark is the thread's name.
package guest

import "strings"

const (
	serverPrefix = "dfs" // of dfsctl and dfsplane
	threadName   = serverPrefix + "-guest"
)

// MayServe reports whether a thread that had this name at some time may work for a guest now.
func MayServe(name string) bool { return strings.HasPrefix(name, serverPrefix) }

// IsMark reports whether a thread with this name works for a guest.
func IsMark(name string) bool { return name == threadName }
