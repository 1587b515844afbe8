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
func (p *Process) serveCalls(conn *protocol.Conn) (protocol.DoneReport, error) {
	for {
		msg, err := conn.Read()
		switch {
		case err != nil:
			return protocol.DoneReport{}, err
		case msg.Done != nil:
			return *msg.Done, nil
		case msg.Output != nil && msg.Output.Error:
			p.writeOutput(&p.stderr, msg.Output.Bytes)
		case msg.Output != nil:
			p.writeOutput(&p.stdout, msg.Output.Bytes)
		case msg.Call != nil:
			answer := p.answerCall(msg.Call)
			answer.ID = msg.Call.ID
			if err := conn.Write(protocol.Message{Answer: &answer}); err != nil {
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
	case call.Name == protocol.AwaitRetry && p.awaitRetry != nil:
		err = p.awaitRetry(p.callsCtx)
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
		p.askedForInput = true
		return json.RawMessage(`""`), nil
	}

	type readResult struct {
		bytes []byte
		err   error
	}
	results := make(chan readResult, 1)
	go func() {
		b := make([]byte, 32<<10)
		n, err := p.job.Stdin.Read(b)
		results <- readResult{b[:n], err}
	}()

	select {
	case <-p.callsCtx.Done():
		return nil, p.callsCtx.Err()
	case result := <-results:
		if len(result.bytes) == 0 && result.err != nil && result.err != io.EOF {
			return nil, result.err
		}
		return json.Marshal(result.bytes)
	}
}

// outcomeOf returns the outcome that a program reports.
func (p *Process) outcomeOf(done protocol.DoneReport) Outcome {
	out := Outcome{ExitCode: done.ExitCode, Result: done.Result, Err: done.Err}
	switch done.End {
	case protocol.Steps:
		out.Cause = OutOfCPU
	case protocol.Memory:
		out.Cause = OutOfMemory
	case protocol.Refused:
		out.Cause = Refused
	}

	if int64(len(done.Result)) > p.job.Limits.Output {
		return Outcome{
			Cause:    TooMuchOutput,
			ExitCode: 1,
			Err:      fmt.Sprintf("a result of more than %d bytes: --output allows more", p.job.Limits.Output),
		}
	}
	return out
}
