package planecmd

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/net/fault"
)

// After an update, dfsctl is newer than the sidecar until the reload.
func TestNewFlagOnOlderSidecarAdvisesReload(t *testing.T) {
	decoder := json.NewDecoder(strings.NewReader(`{"limits": {}}`))
	decoder.DisallowUnknownFields()

	err := addPlaneHint(decoder.Decode(&struct{}{}))
	if !strings.Contains(fault.NextStep(err), "dfsd reload") {
		t.Error(err, fault.NextStep(err))
	}
}
