package peer

// For tests outside the package, which may import packages that import this one.
var (
	NewGroup           = newGroup
	NewUndialableGroup = newUndialableGroup
	AwaitLink          = awaitLink
)
