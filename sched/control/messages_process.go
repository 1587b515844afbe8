package control

import (
	"context"

	"dfs/sched/plane"
)

// processMessages shows and changes the process table.
type processMessages struct{ processes *processHandler }

func (p processMessages) handlers() map[string]messageHandler {
	return map[string]messageHandler{
		"CREATE_PROCESS": func(ctx context.Context, f *messageFields) (map[string]any, error) {
			return p.change(ctx, f, plane.ProcessCreate, ProcessAsk{Name: f.text("name"), PID: f.unsigned("parent", 0)})
		},
		"TERMINATE_PROCESS": func(ctx context.Context, f *messageFields) (map[string]any, error) {
			return p.change(ctx, f, plane.ProcessTerminate, ProcessAsk{PID: f.pid()})
		},
		"SIGNAL_PROCESS": p.signal,
		"WAIT_PROCESS":   p.wait,
		"PROCESS_TREE":   p.tree,
	}
}

func (p processMessages) change(
	ctx context.Context, f *messageFields, action uint8, req ProcessAsk,
) (map[string]any, error) {
	if f.err != nil {
		return nil, f.err
	}
	doc, err := p.processes.change(ctx, action, req)
	return map[string]any{"type": f.kind(), "pid": doc.PID, "pids": doc.PIDs}, err
}

func (p processMessages) signal(ctx context.Context, f *messageFields) (map[string]any, error) {
	req := ProcessAsk{PID: f.pid(), Signal: f.text("signal")}
	if f.err != nil {
		return nil, f.err
	}
	doc, err := p.processes.signal(ctx, req, false)
	if len(doc.PIDs) == 0 {
		doc.PIDs = []uint64{req.PID}
	}
	return map[string]any{"type": "SIGNAL_PROCESS", "pid": doc.PID, "pids": doc.PIDs}, err
}

func (p processMessages) wait(ctx context.Context, f *messageFields) (map[string]any, error) {
	req := ProcessAsk{PID: f.pid(), Other: f.unsigned("child", 0), Timeout: f.seconds("timeout")}
	if f.err != nil {
		return nil, f.err
	}
	defer f.conn.table.processes.showWaiting(ctx, func(x plane.Process) bool { return uint64(x.PID) == req.PID })()
	doc, err := p.processes.wait(ctx, req)
	return map[string]any{"type": "WAIT_PROCESS", "pid": doc.PID, "status": doc.Status}, err
}

func (p processMessages) tree(ctx context.Context, _ *messageFields) (map[string]any, error) {
	doc, err := p.processes.list(ctx, struct{}{})
	return map[string]any{"type": "PROCESS_TREE", "processes": doc.Processes, "tree": doc.Tree}, err
}
