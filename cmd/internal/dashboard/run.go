package dashboard

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"dfs/cmd/internal/filepage"
)

// commandResult is the result of a command.
type commandResult struct {
	Code int    `json:"code"`
	Out  string `json:"out"`
	Err  string `json:"err"`
}

// notHere lists the commands that a page cannot run: they need a terminal, never end, or would start another page.
var notHere = []string{"dashboard", "lab", "completion", "top", "serve"}

// handleRun runs a command of dfsctl for the page, with the rights of the user who started the server.
func (s *Server) handleRun(w http.ResponseWriter, r *http.Request) {
	var ask struct {
		Args []string `json:"args"`
		In   string   `json:"in"`
		File *string  `json:"file"` // in the drive, written as in a link: stands for {} at the start of an argument
	}
	if !readJSON(w, r, &ask) {
		return
	}

	if len(ask.Args) == 0 || slices.Contains(notHere, ask.Args[0]) {
		http.Error(w, "no command for this page", http.StatusBadRequest)
		return
	}

	if ask.File != nil {
		full, err := s.commandPath(*ask.File)
		if err != nil {
			filepage.WriteError(w, err)
			return
		}
		for i, a := range ask.Args {
			if rest, ok := strings.CutPrefix(a, "{}"); ok {
				ask.Args[i] = full + rest
			}
		}
	}

	ctx, cancel := context.WithTimeout(r.Context(), askWithin)
	defer cancel()
	writeJSON(w, s.runCommand(ctx, ask.Args, ask.In))
}

// runCommand runs a command. Only a few commands run at once, so do may have to wait.
func (s *Server) runCommand(ctx context.Context, args []string, in string) commandResult {
	select {
	case s.commands <- struct{}{}:
		defer func() { <-s.commands }()
	case <-ctx.Done():
		return commandResult{Code: 1, Err: "too much to do at once"}
	}
	out := &limitedBuffer{most: mostAnswer}
	errs := &limitedBuffer{most: 64 << 10}
	code := s.o.Command(ctx, args, strings.NewReader(in), out, errs)
	if out.cut {
		return commandResult{Code: 1, Err: "the answer is too long for this page; ask on the command line"}
	}
	return commandResult{Code: code, Out: out.String(), Err: strings.TrimSpace(errs.String())}
}

// limitedBuffer keeps the first bytes that are written.
type limitedBuffer struct {
	bytes.Buffer
	most int
	cut  bool
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	if l.Len()+len(p) > l.most {
		l.cut = true
		return 0, errors.New("too long")
	}
	return l.Buffer.Write(p)
}

// readJSON decodes the body of a request, or answers why it cannot.
func readJSON(w http.ResponseWriter, r *http.Request, into any) bool {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, mostAsked))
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
