package once

import (
	"cmp"
	"maps"
	"net/http"
)

// reply is a response in memory. It does not change after its handler has returned.
type reply struct {
	status int
	header http.Header
	body   []byte
}

var _ http.ResponseWriter = (*reply)(nil)

var (
	replyInterrupted    = errorReply(http.StatusBadRequest, "the request was interrupted")
	replyRequestTooLong = errorReply(http.StatusRequestEntityTooLarge, "the request is too long")
	replyReusedID       = errorReply(http.StatusUnprocessableEntity, "another request has used this "+Header)
	replyBusy           = errorReply(http.StatusTooManyRequests, "too many changes are running; try again later")

	// The pages take this status for a lost reply, and not for a failure of the change.
	replyUnknown = errorReply(http.StatusBadGateway,
		"The connection broke, so it is not known whether this was done.")
	replyNotKept = errorReply(http.StatusBadGateway,
		"The connection broke. This has run once, but its result was too long to keep.")
)

func errorReply(status int, text string) *reply {
	r := &reply{header: http.Header{}}
	http.Error(r, text, status)
	return r
}

func (r *reply) Header() http.Header { return r.header }

func (r *reply) WriteHeader(status int) { r.status = cmp.Or(r.status, status) }

func (r *reply) Write(p []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	r.body = append(r.body, p...)
	return len(p), nil
}

func (r *reply) send(w http.ResponseWriter) {
	maps.Copy(w.Header(), r.header.Clone())
	w.WriteHeader(cmp.Or(r.status, http.StatusOK))
	if len(r.body) > 0 {
		_, _ = w.Write(r.body) // a client that has gone cannot be told
	}
}
