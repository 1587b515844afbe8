package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"dfs/net/fault"
)

// FuzzQuestion sends arbitrary questions to the control socket. Each must get an answer, or a refusal that states its
// kind.
func FuzzQuestion(f *testing.F) {
	f.Add("where", `{"path":"/a"}`)
	f.Add("nothing", `{}`)
	f.Add("status", `{"token":{"ttl_ns":-1}}`)
	c := &control{node: emptyNode{}, status: emptyNode{}.Status, stop: func() {}}
	h := c.handler()
	f.Fuzz(func(t *testing.T, verb, body string) {
		if strings.ContainsFunc(verb, func(r rune) bool {
			return r <= ' ' || r >= 0x7f ||
				strings.ContainsRune("%?#/\\.", r)
		}) {
			return
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/"+verb, strings.NewReader(body)))
		var r struct{ Kind fault.Kind }
		if w.Code != http.StatusOK && (w.Code != http.StatusUnprocessableEntity ||
			json.Unmarshal(w.Body.Bytes(), &r) != nil) {
			t.Errorf("%s %q: %d %s", verb, body, w.Code, w.Body)
		}
	})
}

// emptyNode is a node without a cluster.
type emptyNode struct{}

func (emptyNode) Status(context.Context) (Status, error) { // ready and healthy, so that wait returns immediately
	return Status{Cluster: ClusterStatus{Health: Healthy}, Self: SelfStatus{Ready: true}}, nil
}
func (emptyNode) RemovePeer(context.Context, RemoveAsk) (Removal, error)      { return Removal{}, nil }
func (emptyNode) PeerInfo(context.Context, string) (PeerInfo, error)          { return PeerInfo{}, nil }
func (emptyNode) Where(context.Context, string) (Where, error)                { return Where{}, nil }
func (emptyNode) Stat(context.Context, string) (FileStat, error)              { return FileStat{}, nil }
func (emptyNode) Layout(context.Context, string) (Layout, error)              { return Layout{}, nil }
func (emptyNode) SetLayout(context.Context, string, string) (Layout, error)   { return Layout{}, nil }
func (emptyNode) CreateToken(context.Context, TokenAsk) (Token, error)        { return Token{}, nil }
func (emptyNode) Tokens(context.Context) ([]Token, error)                     { return nil, nil }
func (emptyNode) RevokeToken(context.Context, string) error                   { return nil }
func (emptyNode) Durable(context.Context, string) (bool, error)               { return true, nil }
func (emptyNode) Unmount(context.Context) error                               { return nil }
func (emptyNode) Leave(context.Context) error                                 { return nil }
func (emptyNode) Scrub(context.Context, string) (Scrub, error)                { return Scrub{}, nil }
func (emptyNode) Fsck(context.Context, string, bool) (Fsck, error)            { return Fsck{}, nil }
func (emptyNode) Events(context.Context, uint64) (Events, error)              { return Events{}, nil }
func (emptyNode) Locks(context.Context, string) (Locks, error)                { return Locks{}, nil }
func (emptyNode) Sessions(context.Context) (Sessions, error)                  { return Sessions{}, nil }
func (emptyNode) EvictSession(context.Context, string, bool) (Session, error) { return Session{}, nil }
func (emptyNode) Users(context.Context, string) (Users, error)                { return Users{}, nil }
func (emptyNode) Recover(context.Context, bool) (Recovery, error)             { return Recovery{}, nil }
func (emptyNode) Rejoin(context.Context, string, bool) (Rejoin, error)        { return Rejoin{}, nil }
func (emptyNode) Metrics() []Metric                                           { return nil }
