package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"dfs/net/fault"
	"dfs/sched/runner/protocol"
)

// serveCalls answers the calls of a program until the program reports its end. It returns an error if the program has
// died or has broken the protocol.
func (p *Process) serveCalls(c *protocol.Conn) (protocol.DoneReport, error) {
	for {
		m, err := c.Read()
		switch {
		case err != nil:
			return protocol.DoneReport{}, err
		case m.Done != nil:
			return *m.Done, nil
		case m.Output != nil && m.Output.Error:
			p.writeOutput(p.job.Stderr, m.Output.Bytes)
		case m.Output != nil:
			p.writeOutput(p.job.Stdout, m.Output.Bytes)
		case m.Call != nil:
			answer := p.answerCall(m.Call)
			answer.ID = m.Call.ID
			if err := c.Write(protocol.Message{Answer: &answer}); err != nil {
				return protocol.DoneReport{}, err
			}
		default:
			return protocol.DoneReport{}, fault.New("runner", fault.Invalid,
				"a program sent what only the runner sends")
		}
	}
}

func (p *Process) answerCall(call *protocol.HostCall) protocol.CallAnswer {
	var result json.RawMessage
	err := errors.New("this task has no control plane")
	switch {
	case call.Name == protocol.Input:
		result, err = p.readInput()
	case protocol.Calls[call.Name] == nil:
		err = fmt.Errorf("there is no call %q", call.Name)
	case p.job.Host != nil:
		result, err = p.job.Host.Call(p.callsCtx, call.Name, call.Args)
	}
	if err != nil {
		return protocol.CallAnswer{Err: err.Error()}
	}
	return protocol.CallAnswer{Result: result}
}

// readInput reads standard input for a program in a worker. A blocked read does not keep the attempt from ending.
func (p *Process) readInput() (json.RawMessage, error) {
	if p.job.Stdin == nil {
		return json.RawMessage(`""`), nil
	}

	type readResult struct {
		bytes []byte
		err   error
	}
	read := make(chan readResult, 1)
	go func() {
		b := make([]byte, 32<<10)
		n, err := p.job.Stdin.Read(b)
		read <- readResult{b[:n], err}
	}()

	select {
	case <-p.callsCtx.Done():
		return nil, p.callsCtx.Err()
	case got := <-read:
		if len(got.bytes) == 0 && got.err != nil && got.err != io.EOF {
			return nil, got.err
		}
		return json.Marshal(got.bytes)
	}
}

// outcomeOf returns the outcome that a program reports.
func (p *Process) outcomeOf(d protocol.DoneReport) Outcome {
	out := Outcome{ExitCode: d.ExitCode, Result: d.Result, Err: d.Err}
	switch d.End {
	case protocol.Steps:
		out.Cause = OutOfCPU
	case protocol.Memory:
		out.Cause = OutOfMemory
	case protocol.Refused:
		out.Cause = Refused
	}

	if int64(len(d.Result)) > p.job.Limits.Output {
		return Outcome{Cause: TooMuchOutput, ExitCode: 1,
			Err: fmt.Sprintf("a result of more than %d bytes: --output allows more", p.job.Limits.Output)}
	}
	return out
}
