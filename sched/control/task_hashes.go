package control

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"dfs/net/fault"
	"dfs/sched/plane"
)

// similarityHashes returns the hashes under which the log stores the execution times of similar tasks. The first hash
// covers the program and its arguments. The second covers only the program, or the first word of a command line. A task
// with standard input gets no hashes, because its time depends on the sender of the input.
func similarityHashes(req TaskAsk) []uint64 {
	if req.Fed {
		return nil
	}
	programDigest := digest(string(req.Program), req.Function)
	if len(req.Program) == 0 && len(req.Command) > 0 {
		programDigest = digest(req.Command[0])
	}
	callDigest := digest(append([]string{string(req.Program), req.Function, string(req.Args)}, req.Command...)...)
	return []uint64{binary.BigEndian.Uint64(callDigest[:]), binary.BigEndian.Uint64(programDigest[:])}
}

// cacheKey returns the key of a task in the cache of results: a digest of everything on which the result depends. It
// returns nil if the task must run.
//
// With --cached, the submitter promises that the result depends only on program, arguments and inputs. Without
// --cached, a result is reused only if the runtime has verified that. req.Runtime is the chosen language.
func cacheKey(req TaskAsk, options plane.RunOptions, inputs []plane.Input) ([]byte, error) {
	runtimeVerifies := req.Runtime != "native" && req.Runtime != "wasm"
	verifiable := req.Function != "" && len(req.Inputs) == 0 && runtimeVerifies
	hasEffects := req.Confidential || req.Network || req.NoSandbox || req.Fed || req.Array != nil || req.Out != "" ||
		req.Log+req.ErrorLog != "" || req.LogMode != LogMode{} ||
		len(req.After)+len(req.AfterBatch)+len(req.AfterAny)+len(req.Claims) > 0
	switch {
	case req.Cached == nil && (hasEffects || !verifiable), req.Cached != nil && !*req.Cached:
		return nil, nil
	case req.Cached != nil && (hasEffects || req.Dir != ""):
		return nil, fault.New("task submit", fault.Invalid,
			"a result can be used again only if it depends on program, arguments and inputs alone")
	}

	parts := []string{
		string(req.Program), req.Function, string(req.Args), req.Runtime, fmt.Sprint(len(req.Command), len(req.Env)),
		req.Owner, fmt.Sprint(options.As),
	}
	parts = append(append(parts, req.Command...), req.Env...)
	if req.Cached != nil && req.Owner != protocolUser { // in the JSON protocol, the name is a task_id
		parts = append(parts, req.Name, options.Script) // equal scripts have other modules beside them
	}

	for i, in := range inputs {
		if in.Dir {
			return nil, fault.New("task submit", fault.Invalid,
				"%s is a directory: a result can be used again only if all inputs are files", req.Inputs[i])
		}
		parts = append(parts, req.Inputs[i], fmt.Sprint(in.Ino, in.Written))
	}
	if req.CPUs > 0 { // the program sees the number
		parts = append(parts, fmt.Sprint("with CPUs ", req.CPUs))
	}
	if req.Peer != "" {
		parts = append(parts, "on "+req.Peer)
	}

	sum := digest(parts...)
	return sum[:], nil
}

// digest returns the SHA-256 of parts and their lengths.
func digest(parts ...string) (sum [sha256.Size]byte) {
	// The lengths keep ("ab", "c") and ("a", "bc") apart.
	h := sha256.New()
	for _, p := range parts {
		h.Write(binary.AppendUvarint(nil, uint64(len(p))))
		h.Write([]byte(p))
	}
	h.Sum(sum[:0])
	return sum
}
