package admin

import (
	"context"
	"encoding/json"
	"net/http"

	"dfs/net/fault"
	"dfs/net/localrpc"
)

// QuotaHistory is all quotas with DirQuota.HistoryBytes, and the other room that counts for nobody's limit.
type QuotaHistory struct {
	DirQuotas
	History HistorySummary `json:"history"`
}

// HistorySummary has the bytes that only snapshots and the trash hold, without copies, and the desktop's trash.
type HistorySummary struct {
	Bytes        int64          `json:"bytes"`
	OutsideBytes int64          `json:"outside_bytes"` // the part outside of all quotas
	DesktopTrash []DesktopTrash `json:"desktop_trash"` // the largest first, without empty ones
	Unlisted     int64          `json:"unlisted"`      // directories of that trash which the caller may not list
	Note         string         `json:"note,omitempty"`
}

// DesktopTrash is a directory into which file managers move the files that one user deletes.
type DesktopTrash struct {
	Path  Path   `json:"path"`
	UID   uint32 `json:"uid"` // its owner, as a number of this machine
	Bytes int64  `json:"bytes"`
}

// HistoryProgress says how many of the earlier files are counted. The desktop's trash follows after the last one.
type HistoryProgress struct {
	Done  int64 `json:"done"`
	Total int64 `json:"total"` // 0 while it is unknown
}

// historyReplyLine is a line of the answer to "quota-history". The last line has a result or an error.
type historyReplyLine struct {
	Progress *HistoryProgress `json:"progress,omitempty"`
	Result   *QuotaHistory    `json:"result,omitempty"`
	Kind     fault.Kind       `json:"kind,omitempty"`
	Error    string           `json:"error,omitempty"`
}

var quotaHistoryVerb = registerVerb(verbSpec[QuotaHandler, historyReplyLine]{
	name:  "quota-history",
	serve: (*controlServer).handleQuotaHistory,
})

func (c *controlServer) handleQuotaHistory(h QuotaHandler, w http.ResponseWriter, r *http.Request) {
	if _, err := readRequestBody(w, r); err != nil {
		localrpc.WriteError(w, err)
		return
	}

	defer c.node.Attend(r.Context())()
	encoder := json.NewEncoder(w)
	started := false
	doc, err := h.QuotaHistory(r.Context(), func(p HistoryProgress) {
		// If the client has gone, the end of the request's context stops the count.
		started = true
		encoder.Encode(historyReplyLine{Progress: &p})
		http.NewResponseController(w).Flush()
	})

	switch {
	case err == nil:
		doc.Schema = Schema
		encoder.Encode(historyReplyLine{Result: &doc})
	case started:
		encoder.Encode(historyReplyLine{Kind: fault.KindOf(err), Error: err.Error()})
	default:
		localrpc.WriteError(w, err)
	}
}

// QuotaHistory is QuotaHandler.QuotaHistory.
func (c *Client) QuotaHistory(ctx context.Context, progress func(HistoryProgress)) (QuotaHistory, error) {
	const op = "quota list"
	resp, err := c.rpc.Send(ctx, op, http.MethodPost, routePrefix+quotaHistoryVerb.name, []byte("{}"))
	if err != nil {
		return QuotaHistory{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return QuotaHistory{}, localrpc.ReadError(op, resp)
	}

	for decoder := json.NewDecoder(resp.Body); ; {
		var line historyReplyLine
		switch err := decoder.Decode(&line); {
		case err != nil:
			return QuotaHistory{}, c.rpc.ExchangeError(ctx, op, err)
		case line.Error != "":
			return QuotaHistory{}, fault.New(op, line.Kind, "%s", line.Error)
		case line.Result != nil:
			return *line.Result, nil
		case line.Progress != nil:
			progress(*line.Progress)
		}
	}
}
