package planecmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// After an update, dfsctl is newer than the sidecar until the reload.
func TestNewFlagOnOlderSidecarAdvisesReload(t *testing.T) {
	decoder := json.NewDecoder(strings.NewReader(`{"limits": {}}`))
	decoder.DisallowUnknownFields()

	answer := httptest.NewRecorder()
	http.NewServeMux().ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/task/usage", nil))
	resp := answer.Result()
	defer resp.Body.Close()

	for _, err := range []error{decoder.Decode(&struct{}{}), localrpc.ReadError("task/usage", resp)} {
		if next := fault.NextStep(addPlaneHint(err)); !strings.Contains(next, "dfsd reload") {
			t.Error(err, next)
		}
	}
}
