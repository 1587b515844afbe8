// Package child is the main function of a process that interprets programs. It reads Starlark and wasm programs from
// standard input in the protocol of package protocol, and runs them one after the other.
package child

import (
	"encoding/json"
	"io"
	"os"

	"dfs/net/procname"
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
		msg, err := conn.Read()
		if err != nil || msg.Run == nil {
			return 1
		}

		if msg.Run.Runtime == protocol.LogWriter && !confined {
			_ = procname.Set(procname.LogWriter) // without the name, the mount takes it for a task's program
		}

		tree, err := files.Open(string(msg.Run.Dir), msg.Run.Binds)

		// Confinement lasts for good. The pool gives a used worker only programs with the same binds, user and memory.
		if err == nil && !confined {
			if msg.Run.Runtime != protocol.LogWriter {
				jail.YieldMemory()
			}
			err = jail.Confine(msg.Run.Binds, msg.Run.Memory, msg.Run.As, msg.Run.Umask)
			confined = err == nil
		}

		done := protocol.DoneReport{End: protocol.Refused, ExitCode: 1}
		if err == nil {
			done = run(msg.Run, tree, hostCallForwarder{conn})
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

var wasmRunner wasm.ModuleRunner

func run(req *protocol.RunRequest, tree *files.BindTree, host hostCallForwarder) protocol.DoneReport {
	if req.Runtime == protocol.LogWriter {
		return appendLog(req.Command, tree, &stdinReader{hostCallForwarder: host})
	}
	if req.Runtime == "wasm" {
		return wasmRunner.Run(req, tree, wasm.Stdio{
			In:  &stdinReader{hostCallForwarder: host},
			Out: outputWriter{host, false},
			Err: outputWriter{host, true},
		})
	}
	return script.Run(req, tree, host)
}

// hostCallForwarder sends the calls of a program to the runner.
type hostCallForwarder struct{ conn *protocol.Conn }

func (h hostCallForwarder) Ask(name string, args json.RawMessage) (json.RawMessage, error) {
	return h.conn.Ask(name, args)
}

func (h hostCallForwarder) Print(text string) { outputWriter{h, false}.Write([]byte(text)) }

// outputWriter is the standard output or error of a module.
type outputWriter struct {
	hostCallForwarder
	isStderr bool
}

func (o outputWriter) Write(b []byte) (int, error) {
	return len(b), o.conn.Write(protocol.Message{Output: &protocol.OutputChunk{Error: o.isStderr, Bytes: b}})
}

// stdinReader is the standard input of a module.
type stdinReader struct {
	hostCallForwarder
	unread []byte
}

func (r *stdinReader) Read(b []byte) (int, error) {
	if len(r.unread) == 0 {
		answer, err := r.Ask(protocol.Input, nil)
		if err == nil {
			err = json.Unmarshal(answer, &r.unread)
		}
		if err != nil {
			return 0, err
		}
		if len(r.unread) == 0 {
			return 0, io.EOF
		}
	}

	n := copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}
