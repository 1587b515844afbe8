package main

import (
	"os"
	"path/filepath"
	"testing"
)

// Arguments, variables and names of programs may have any bytes.
func TestRunPassesNonUTF8BytesToProgram(t *testing.T) {
	s := newSidecar(t)
	s.skipWithoutSandbox()
	program := filepath.Join(t.TempDir(), "caf\xe9.sh")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nprintf %s \"$1$A\" | od -An -tx1"), 0o600); err != nil {
		t.Fatal(err)
	}
	python := writeScript(t, "import os, sys\nos.write(1, os.fsencode(sys.argv[1]))\n")

	for _, extraFlags := range [][]string{nil, {"--confidential"}} {
		s.expectOutput(0, " e9 ff 0a\n",
			append(append([]string{"run", "--env", "A=\xff\n"}, extraFlags...), program, "\xe9")...)
		s.expectOutput(0, "\xe9",
			append(append([]string{"run", "--runtime", "native"}, extraFlags...), python, "\xe9")...)
		s.expectOutput(0, " e9 ff\n", append(append([]string{"run"}, extraFlags...), "--", "sh",
			"-c", "printf %s \"$0\" | od -An -tx1", "\xe9\xff")...)
	}
	s.expectOutput(0, "\xe9", "run", "--", "printf", "\xe9")
}
