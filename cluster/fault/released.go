// Package fault keeps the import path by which programs that use the released Go API test its errors. Code of this tree
// imports dfs/net/fault.
package fault

import "dfs/net/fault"

// The released types.
type (
	Error = fault.Error
	Kind  = fault.Kind
)

// The released kinds.
const (
	Other        = fault.Other
	Invalid      = fault.Invalid
	NotExist     = fault.NotExist
	Exist        = fault.Exist
	NotDir       = fault.NotDir
	IsDir        = fault.IsDir
	NotEmpty     = fault.NotEmpty
	NameTooLong  = fault.NameTooLong
	TooBig       = fault.TooBig
	NoSpace      = fault.NoSpace
	Permission   = fault.Permission
	ReadOnly     = fault.ReadOnly
	Corrupt      = fault.Corrupt
	Unreachable  = fault.Unreachable
	Timeout      = fault.Timeout
	Conflict     = fault.Conflict
	Stale        = fault.Stale
	Busy         = fault.Busy
	Unsupported  = fault.Unsupported
	Canceled     = fault.Canceled
	CutOff       = fault.CutOff
	Closed       = fault.Closed
	NotLeader    = fault.NotLeader
	Quota        = fault.Quota
	TooManyLinks = fault.TooManyLinks
	Cross        = fault.Cross
	Loop         = fault.Loop
	Refused      = fault.Refused
	Damaged      = fault.Damaged
	Ended        = fault.Ended
	Locked       = fault.Locked
	Deadlock     = fault.Deadlock
	TooManyLocks = fault.TooManyLocks
	Delegated    = fault.Delegated
)

// The released functions.
var (
	Advise   = fault.Advise
	Because  = fault.WrapKind
	EndOf    = fault.KindOfContext
	KindOf   = fault.KindOf
	New      = fault.New
	NextStep = fault.NextStep
	Plain    = fault.WithoutAdvice
	Text     = fault.Text
	Wrap     = fault.Wrap
)
