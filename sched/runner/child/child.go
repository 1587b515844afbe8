// Package child is the main function of a process that interprets programs. It reads Starlark and wasm programs from
// standard input in the protocol of package protocol, and runs them one after the other.
package child

import (
	"encoding/json"
	"io"
	"os"

	"dfs/sched/runner/files"
	"dfs/sched/runner/jail"
	"dfs/sched/runner/protocol"
	"dfs/sched/runner/script"
	"dfs/sched/runner/wasm"
)

// Main returns the exit code of the process when its input ends or is invalid.
func Main() int {
	conn := protocol.New(os.Stdin, os.Stdout, protocol.ToProgramMax)
	confined := false
	for {
		m, err := conn.Read()
		if err != nil || m.Run == nil {
			return 1
		}

		tree, err := files.Open(string(m.Run.Dir), m.Run.Binds)
		if err == nil && !confined {
			err = jail.Confine(m.Run.Binds, m.Run.Memory, m.Run.As, m.Run.Umask)
			confined = err == nil
		}

		done := protocol.Done{End: protocol.Refused, ExitCode: 1}
		if err == nil {
			done = run(m.Run, tree, host{conn})
			tree.Close()
		} else {
			done.Err = err.Error()
		}

		done.Peak = jail.PeakSelf()
		if conn.Write(protocol.Message{Done: &done}) != nil {
			return 1
		}
	}
}

var machine wasm.Machine

func run(j *protocol.Run, tree *files.Tree, h host) protocol.Done {
	if j.Runtime == "wasm" {
		return machine.Run(j, tree, wasm.Stdio{In: &input{host: h}, Out: output{h, false}, Err: output{h, true}})
	}
	return script.Run(j, tree, h)
}

// host sends the calls of a program to the runner.
type host struct{ conn *protocol.Conn }

func (h host) Ask(name string, args json.RawMessage) (json.RawMessage, error) {
	return h.conn.Ask(name, args)
}

func (h host) Print(text string) { output{h, false}.Write([]byte(text)) }

// output is the standard output or error of a module.
type output struct {
	host
	err bool
}

func (o output) Write(b []byte) (int, error) {
	return len(b), o.conn.Write(protocol.Message{Output: &protocol.Output{Error: o.err, Bytes: b}})
}

// input is the standard input of a module.
type input struct {
	host
	rest []byte
}

func (i *input) Read(b []byte) (int, error) {
	if len(i.rest) == 0 {
		answer, err := i.Ask(protocol.Input, nil)
		if err == nil {
			err = json.Unmarshal(answer, &i.rest)
		}
		if err != nil {
			return 0, err
		}
		if len(i.rest) == 0 {
			return 0, io.EOF
		}
	}

	n := copy(b, i.rest)
	i.rest = i.rest[n:]
	return n, nil
}
