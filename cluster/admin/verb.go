package admin

import (
	"context"
	"net/http"

	"dfs/net/localrpc"
)

// verbSpec describes a verb of the control socket that the handler H answers with a document of the type D. Server and
// client both follow it.
type verbSpec[H, D any] struct {
	name   string // its route is POST /v1/NAME
	access accessLevel

	// isPassive selects the questions that do not wake a resting peer. They are asked all the time, or must also work
	// without the cluster. Before the others, the peer brings its state up to date.
	isPassive func(verbArgs) bool
	// action returns the administrative act of a question, or false if the question only looks. An act needs the right
	// role, and goes into the audit. A verb that changes nothing, or only this machine, needs none.
	action func(verbArgs) (auditedClusterChange, bool)
	// allowedIfRemoved selects the acts that a peer still allows after its removal from the drive. They concern only
	// that machine, or can end the removal.
	allowedIfRemoved func(verbArgs) bool
	// allowedBelowFloor selects the acts that a peer allows while it waits for level.Floor. They manage the members, or
	// only end something. The others would change files, or need jobs that do not run yet.
	allowedBelowFloor func(verbArgs) bool
	// auditTarget returns auditedClusterChange.target if only the answer has it.
	auditTarget func(D) string
	// isNotable selects the results for which a routine act is recorded for all users. It also gets those of failures.
	isNotable func(D) bool
	// answer checks a question, and passes it to the handler.
	answer func(H, verbCall) (D, error)

	// serve replaces the functions above for a verb that needs the HTTP request itself, such as a stream.
	serve serveFunc[H]
}

// accessLevel says which users of this machine may send a verb. Root and the daemon's user may send all verbs.
type accessLevel uint8

const (
	peerOwner     accessLevel = iota // no other user
	privateSocket                    // likewise, and the public socket does not have the verb
	fileOwner                        // the owner of the file in the question
	everybody                        // all users; but if the question names a file, only its owner
	checkedByNode                    // all users, because the node checks the rights of the CallerCredentials
)

// verbCall is a question with all that its answer needs.
type verbCall struct {
	verbArgs
	*controlServer
	ctx context.Context
}

// withoutArgs returns an answer that calls a method without arguments.
func withoutArgs[H, D any](method func(H, context.Context) (D, error)) func(H, verbCall) (D, error) {
	return func(h H, r verbCall) (D, error) { return method(h, r.ctx) }
}

// withPath returns an answer that passes the path of the question to a method.
func withPath[H, D any](method func(H, context.Context, string) (D, error)) func(H, verbCall) (D, error) {
	return func(h H, r verbCall) (D, error) { return method(h, r.ctx, r.path()) }
}

// noReply is the answer of a verb that has no document. It is sent as null.
type noReply *struct{}

func always(verbArgs) bool { return true }

type serveFunc[H any] func(*controlServer, H, http.ResponseWriter, *http.Request)

// verbRoute is a verbSpec without its types.
type verbRoute struct {
	name        string
	access      accessLevel
	serve       func(*controlServer, http.ResponseWriter, *http.Request)
	isHandledBy func(ManagedPeer) bool
}

const routePrefix = "/v1/"

// routes has the verbs by the paths of their URLs.
var routes = map[string]verbRoute{}

// registerVerb registers a verb.
func registerVerb[H, D any](s verbSpec[H, D]) *verbSpec[H, D] {
	path := routePrefix + s.name
	if _, taken := routes[path]; taken {
		panic("admin: two verbs have the name " + s.name)
	}
	route := verbRoute{name: s.name, access: s.access, serve: s.serveRequest, isHandledBy: s.isHandledBy}
	if s.serve != nil {
		route.serve = s.serveRaw
	}
	routes[path] = route
	return &s
}

func (*verbSpec[H, D]) isHandledBy(peer ManagedPeer) bool {
	_, ok := peer.(H)
	return ok
}

// serveRaw passes the HTTP request to s.serve.
func (s *verbSpec[H, D]) serveRaw(c *controlServer, w http.ResponseWriter, r *http.Request) {
	handler, err := handlerOf[H](c.node)
	if err != nil {
		localrpc.WriteError(w, err)
		return
	}
	s.serve(c, handler, w, r)
}

// serveRequest reads one question, and writes one answer.
func (s *verbSpec[H, D]) serveRequest(c *controlServer, w http.ResponseWriter, r *http.Request) {
	req, err := readRequestBody(w, r)
	if err != nil {
		localrpc.WriteError(w, err)
		return
	}
	if s.isPassive == nil || !s.isPassive(req) {
		defer c.node.Attend(r.Context())()
	}
	doc, err := s.execute(c, r, req)
	fillServerFields(&doc)
	localrpc.WriteReply(w, doc, err)
}

// execute answers a question. An administrative act needs the right role, and is remembered.
func (s *verbSpec[H, D]) execute(c *controlServer, r *http.Request, req verbArgs) (doc D, err error) {
	ctx := r.Context()
	action := auditedClusterChange{}
	isAction := false
	if s.action != nil {
		action, isAction = s.action(req)
	}
	if !isAction {
		return s.dispatch(verbCall{req, c, ctx})
	}

	action.command = Printable(action.command)
	action.target = Printable(action.target)
	if action.isFinal {
		c.recordAction(r, action, nil) // afterwards nothing can be recorded here
	}

	err = c.checkRole(ctx, action, req)
	if err == nil && (s.allowedIfRemoved == nil || !s.allowedIfRemoved(req)) {
		err = c.node.RemovedErr()
	}
	if err == nil && (s.allowedBelowFloor == nil || !s.allowedBelowFloor(req)) {
		err = c.node.FloorErr()
	}
	if err == nil {
		doc, err = s.dispatch(verbCall{req, c, ctx})
	}
	if s.auditTarget != nil {
		action.target = s.auditTarget(doc)
	}

	recorded := action.isFinal && err == nil
	notable := s.isNotable != nil && s.isNotable(doc)
	exempt := action.skipUserAudit && CallerOf(ctx).IsOrdinary() && !notable
	if !recorded && !exempt {
		c.recordAction(r, action, err)
	}
	return doc, err
}

// dispatch passes a question to s.answer.
func (s *verbSpec[H, D]) dispatch(r verbCall) (doc D, err error) {
	handler, err := handlerOf[H](r.node)
	if err != nil {
		return doc, err
	}
	return s.answer(handler, r)
}

// call sends req to the daemon, and returns its answer. Errors keep the kind that they had in the daemon.
func (s *verbSpec[H, D]) call(ctx context.Context, c *Client, req verbArgs) (doc D, err error) {
	err = s.send(ctx, c, req, &doc)
	return doc, err
}

// send is like call, but decodes the answer into doc, unless doc is nil.
func (s *verbSpec[H, D]) send(ctx context.Context, c *Client, req verbArgs, doc any) error {
	return c.rpc.PostJSON(ctx, s.name, req, doc)
}
