package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"dfs/cmd/internal/web/filepage"
)

// commandResult is the result of a command.
type commandResult struct {
	Code int    `json:"code"`
	Out  string `json:"out"`
	Err  string `json:"err"`
}

// blockedCommands lists the commands that a page cannot run: they need a terminal, never end, or would start another
// page.
var blockedCommands = []string{"dashboard", "lab", "completion", "top", "serve"}

// handleRun runs a command of dfsctl for the page, with the rights of the user who started the server.
func (s *Server) handleRun(w http.ResponseWriter, r *http.Request) {
	var req struct {
		Args []string `json:"args"`
		In   string   `json:"in"`
		File *string  `json:"file"` // in the drive, written as in a link: stands for {} at the start of an argument
	}
	if !readJSON(w, r, &req) {
		return
	}

	if len(req.Args) == 0 || slices.Contains(blockedCommands, req.Args[0]) {
		http.Error(w, "no command for this page", http.StatusBadRequest)
		return
	}

	if req.File != nil {
		full, err := s.commandPath(*req.File)
		if err != nil {
			filepage.WriteError(w, err)
			return
		}
		for i, a := range req.Args {
			if rest, ok := strings.CutPrefix(a, "{}"); ok {
				req.Args[i] = full + rest
			}
		}
	}

	ctx, cancel := context.WithTimeout(r.Context(), commandTimeout)
	defer cancel()
	writeJSON(w, s.runCommand(ctx, req.Args, req.In))
}

// runCommand runs a command. Only a few commands run at once, so it may have to wait.
func (s *Server) runCommand(ctx context.Context, args []string, in string) commandResult {
	select {
	case s.commandSlots <- struct{}{}:
		defer func() { <-s.commandSlots }()
	case <-ctx.Done():
		return commandResult{Code: 1, Err: "too much to do at once"}
	}
	out := &limitedBuffer{limit: outputMax}
	errs := &limitedBuffer{limit: 64 << 10}
	code := s.opts.Command(ctx, args, strings.NewReader(in), out, errs)
	if out.truncated {
		return commandResult{Code: 1, Err: "the answer is too long for this page; ask on the command line"}
	}
	if errs.truncated {
		errs.WriteString("\n… the rest is too long for this page; ask on the command line")
	}
	return commandResult{Code: code, Out: out.String(), Err: strings.TrimSpace(errs.String())}
}

// limitedBuffer keeps the first bytes that are written.
type limitedBuffer struct {
	bytes.Buffer
	limit     int
	truncated bool
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.Len()+len(p) > l.limit {
		l.truncated = true
		return 0, errors.New("too long")
	}
	return l.Buffer.Write(p)
}

// readJSON decodes the body of a request, or answers why it cannot.
func readJSON(w http.ResponseWriter, r *http.Request, into any) bool {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, requestMax))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return false
	}
	return true
}

func writeJSON(w http.ResponseWriter, doc any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(doc)
}
