package node

import (
	"testing"

	"dfs/cluster/admin"
)

func TestNodeImplementsHandlerOfEveryVerb(t *testing.T) {
	if verbs := admin.UnhandledVerbs(&Node{}); len(verbs) > 0 {
		t.Errorf("no part of adminAPIFacade implements the handlers of these verbs: %q", verbs)
	}
}
