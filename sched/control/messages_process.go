package control

import (
	"context"

	"dfs/sched/plane"
)

// processTableJSONAPI shows and changes the process table.
type processTableJSONAPI struct{ processes *processHandler }

func (p processTableJSONAPI) handlers() map[string]jsonRequestHandlerFunc {
	return map[string]jsonRequestHandlerFunc{
		"CREATE_PROCESS": func(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
			return p.change(ctx, f, plane.ProcessCreate, ProcessAsk{Name: f.text("name"), PID: f.unsigned("parent", 0)})
		},
		"TERMINATE_PROCESS": func(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
			return p.change(ctx, f, plane.ProcessTerminate, ProcessAsk{PID: f.pid()})
		},
		"SIGNAL_PROCESS": p.signal,
		"WAIT_PROCESS":   p.wait,
		"PROCESS_TREE":   p.tree,
	}
}

func (p processTableJSONAPI) change(
	ctx context.Context, f *jsonRequestFieldReader, action uint8, req ProcessAsk,
) (map[string]any, error) {
	if f.err != nil {
		return nil, f.err
	}
	doc, err := p.processes.change(ctx, action, req)
	return map[string]any{"type": f.kind(), "pid": doc.PID, "pids": doc.PIDs}, err
}

func (p processTableJSONAPI) signal(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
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

func (p processTableJSONAPI) wait(ctx context.Context, f *jsonRequestFieldReader) (map[string]any, error) {
	req := ProcessAsk{PID: f.pid(), Other: f.unsigned("child", 0), Timeout: f.seconds("timeout")}
	if f.err != nil {
		return nil, f.err
	}
	defer f.conn.table.processes.showWaiting(ctx, func(x plane.Process) bool { return uint64(x.PID) == req.PID })()
	doc, err := p.processes.wait(ctx, req)
	return map[string]any{"type": "WAIT_PROCESS", "pid": doc.PID, "status": doc.Status}, err
}

func (p processTableJSONAPI) tree(ctx context.Context, _ *jsonRequestFieldReader) (map[string]any, error) {
	doc, err := p.processes.list(ctx, struct{}{})
	return map[string]any{"type": "PROCESS_TREE", "processes": doc.Processes, "tree": doc.Tree}, err
}
