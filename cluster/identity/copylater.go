package identity

import "dfs/net/fault"

// opCopyLater marks the refusal of a joiner that may not get its copies later.
const opCopyLater = "join with late copies"

// CopyLaterNeedsUpdate begins the refusal of --copy-later while some members are too old for it.
const CopyLaterNeedsUpdate = "--copy-later works only after all peers are updated"

// RefuseCopyLater returns an Admitter's answer to a JoinRequest.CopyLater that it does not accept.
func RefuseCopyLater(why string) error { return fault.New(opCopyLater, fault.Refused, "%s", why) }
