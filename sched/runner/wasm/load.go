package wasm

import (
	"crypto/sha256"
	"fmt"
	"path"

	"dfs/sched/runner/files"
	"dfs/sched/runner/protocol"
	"dfs/sched/runner/wasmref"
)

// loadModule returns the module of req. It follows a reference with the rights and the memory of the task.
func loadModule(req *protocol.RunRequest, tree *files.BindTree) ([]byte, error) {
	ref, isReference := wasmref.Decode(req.Program)
	if !isReference {
		return req.Program, nil
	}
	if len(req.Binds) == 0 {
		return nil, fmt.Errorf("%s is on the drive, which this task does not see; start it from there", req.Name)
	}

	p, err := tree.Find(path.Join(req.Binds[0].Inside, ref.Path))
	if err != nil {
		return nil, err
	}
	module, err := p.Root.ReadFile(p.Name)
	if err != nil {
		return nil, fmt.Errorf("cannot read the module from the drive: %w", err)
	}
	if sha256.Sum256(module) != ref.Sum {
		return nil, fmt.Errorf("%s has changed since it was submitted; submit it again", req.Name)
	}
	return module, nil
}
