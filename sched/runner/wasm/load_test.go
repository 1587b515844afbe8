package wasm

import (
	"strings"
	"testing"

	"github.com/tetratelabs/wazero"

	"dfs/sched/runner/wasmref"
)

// A peer of 0.8.0 gives the reference itself to wazero.
func TestModuleReferenceAsksOlderPeersForUpdate(t *testing.T) {
	runtime := wazero.NewRuntime(t.Context())
	defer runtime.Close(t.Context())
	compiled, err := runtime.CompileModule(t.Context(), wasmref.Reference{Path: "/m.wasm"}.Encode())
	if err != nil || compiled.ExportedFunctions()["_start"] == nil {
		t.Fatalf("no module with _start: %v", err)
	}

	_, err = runtime.InstantiateModule(t.Context(), compiled, wazero.NewModuleConfig())
	if err == nil || !strings.Contains(err.Error(), "needs an update") {
		t.Errorf("got %v", err)
	}
}
