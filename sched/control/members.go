package control

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/people/nss"
	"dfs/net/fault"
	"dfs/net/localrpc"
	"dfs/sched/plane"
	"dfs/sched/plane/link"
)

// MemberSocket returns the path of the socket on which the members of a task group reach root's sidecar in dataDir.
func MemberSocket(dataDir string) string {
	return strings.TrimSuffix(admin.PublicSocket(dataDir), ".sock") + ".tasks.sock"
}

// memberVerbs are served to members by the usual handlers, which then see only the member's tasks.
var memberVerbs = []string{"submit", "batch", "info", "list", "history", "wait", "output", "feed", "attach", "cancel",
	"retry", "revive", "cancel-all", "close-batch", "ended", "siblings", "mode", "live", "usage", "cancel-owner"}

// Members returns the handler for MemberSocket, whose server must have Caller as its ConnContext. group is a name or a
// number of this machine.
func (s *Service) Members(group string) http.Handler {
	allVerbs := http.NewServeMux()
	memberMux := http.NewServeMux()
	s.Register(allVerbs)
	for _, verb := range memberVerbs {
		handleRaw(memberMux, "task/"+verb, allVerbs.ServeHTTP)
	}

	handle(memberMux, "proc/list", s.processes.listOwn)
	handle(memberMux, "proc/signal", s.processes.signalOwn)
	memberMux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		localrpc.WriteError(w, fault.Advise(notForMembersError("anything but their own tasks"),
			"the same command with sudo"))
	})

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := identityOf(r.Context())
		if err := checkGroup(id, group); err != nil {
			localrpc.WriteError(w, err)
			return
		}
		owner := plane.MemberOwner(s.submitter.idMapping.Users.Drive(id.UID))
		memberMux.ServeHTTP(w, r.WithContext(asMember(r.Context(), owner)))
	})
}

// checkGroup returns an error unless id is an ordinary user in the group.
func checkGroup(id *plane.Identity, group string) error {
	number := group
	if g, err := nss.LookupGroup(group); err == nil {
		number = g.Gid
	}

	gid, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return fault.Advise(fault.New("task-group", fault.Permission, "this machine has no group %q", group),
			"sudo dfsd config set task-group GROUP")
	}

	if id == nil || id.UID == 0 || (id.GID != uint32(gid) && !slices.Contains(id.Groups, uint32(gid))) {
		return fault.Advise(fault.New("task-group", fault.Permission, "only members of %s may run tasks here", group),
			"sudo usermod -aG %s $USER, then log in again", group)
	}
	return nil
}

func notForMembersError(what string) error {
	return fault.New("task-group", fault.Permission, "its members cannot use %s", what)
}

type callerKey struct{}

// asMember returns the context for the requests of a member. owner comes from plane.MemberOwner.
func asMember(ctx context.Context, owner string) context.Context {
	return context.WithValue(ctx, callerKey{}, owner)
}

// memberOf returns the member who sent a request, or "" if the caller has all rights.
func memberOf(ctx context.Context) string {
	owner, _ := ctx.Value(callerKey{}).(string)
	return owner
}

// isVisible reports whether the caller may know of a task.
func isVisible(ctx context.Context, t *plane.Task) bool {
	member := memberOf(ctx)
	return member == "" || member == t.Owner
}

// memberState is a link.State in which a member cannot find the tasks of others by their ids. Lists of tasks stay
// whole, because their readers need them to find the next page. These readers call isVisible. It also
// adds the member's name to the tasks that a member submits.
type memberState struct {
	link.State
	logins *memberLogins
}

// Propose implements link.State.
func (l memberState) Propose(ctx context.Context, op plane.Op) (plane.Result, error) {
	return l.State.Propose(ctx, l.withLogins(ctx, op))
}

// withLogins returns a copy of op in which the tasks of members have their names, or op if it submits no such task.
func (l memberState) withLogins(ctx context.Context, op plane.Op) plane.Op {
	switch op := op.(type) {
	case *plane.Submit:
		if plane.IsMember(op.Owner) {
			named := l.withLogin(ctx, *op)
			return &named
		}
	case *plane.SubmitAll:
		if plane.IsMember(op.All[0].Owner) { // leadingGroup keeps the tasks of a member apart
			named := &plane.SubmitAll{}
			for _, submit := range op.All {
				named.All = append(named.All, l.withLogin(ctx, submit))
			}
			return named
		}
	}
	return op
}

func (l memberState) withLogin(ctx context.Context, submit plane.Submit) plane.Submit {
	login := cmp.Or(loginOf(ctx), l.logins.of(submit.Owner))
	submit.Tasks = slices.Clone(submit.Tasks)
	for i := range submit.Tasks {
		submit.Tasks[i].Login = login
	}
	return submit
}

// Ask implements link.State.
func (l memberState) Ask(ctx context.Context, a plane.Ask, fresh bool) (plane.Reply, time.Duration, error) {
	r, age, err := l.State.Ask(ctx, a, fresh)
	if err == nil && a.What == plane.AskTask && !isVisible(ctx, &r.Tasks[0]) {
		return plane.Reply{}, 0, fault.New("task", fault.NotExist, "%d", a.Number)
	}
	return r, age, err
}

// restrictForMember returns a member's request without the choices that members do not have.
func (s *taskSubmitter) restrictForMember(ctx context.Context, req TaskAsk) (TaskAsk, error) {
	switch {
	case s.checkReadable == nil:
		return req, fault.New("task submit", fault.Refused, "this peer runs no tasks")
	case len(req.Claims) > 0:
		return req, fault.Advise(notForMembersError("the bank"), "the same command without --claim")
	case req.Priority > 0:
		return req, fault.Advise(notForMembersError("priorities above 0"), "the same command without --priority")
	}

	if spawned := req.Owner == memberOf(ctx); !spawned { // no client can send such an owner
		// A drive at a place of the member's choice could cover the system's files in the sandbox.
		req.Owner = memberOf(ctx)
		req.Mount = s.mountPoint()
		req.Parent = 0
	}
	if req.Key != "" {
		req.Key = hex.EncodeToString(scopedKey(req.Owner, req.Key))
	}

	for _, name := range req.Inputs {
		if !path.IsAbs(name) || path.Clean(name) != name {
			return req, fault.New("task input", fault.Invalid, "%q is not an absolute path on the drive", name)
		}
		if err := s.checkReadable(identityOf(ctx), name); err != nil {
			return req, fault.Advise(fault.WrapKind("task input", fault.Refused, err),
				"name an input that you can read")
		}
	}
	return req, nil
}

// scopeToMember keeps a member's task from sharing results and run times with the tasks of others.
func scopeToMember(spec *plane.Spec, member string) {
	if len(spec.Same) > 0 {
		spec.Same = scopedKey(member, string(spec.Same))
	}
	for i, hash := range spec.Like {
		spec.Like[i] = binary.BigEndian.Uint64(scopedKey(member, fmt.Sprint(hash)))
	}
}

func scopedKey(member, key string) []byte {
	sum := digest(member, key)
	return sum[:]
}

// listOwn lists the processes of a member's tasks.
func (p *processHandler) listOwn(ctx context.Context, _ struct{}) (ProcessList, error) {
	doc, err := p.list(ctx, struct{}{})
	if err != nil {
		return doc, err
	}

	ownTaskIDs := map[string]bool{}
	err = p.tasks.forEachTask(ctx, 0, func(t plane.Task) { ownTaskIDs[taskID(t.ID)] = true })
	doc.Processes = slices.DeleteFunc(doc.Processes, func(x ProcessInfo) bool { return !ownTaskIDs[x.Task] })

	doc.Tree = ""
	for _, x := range doc.Processes {
		doc.Tree += fmt.Sprintf("%d %s\n", x.PID, x.Name)
	}
	return doc, err
}

// signalOwn signals the process of a member's task.
func (p *processHandler) signalOwn(ctx context.Context, req ProcessAsk) (ProcessDone, error) {
	own, err := p.listOwn(ctx, struct{}{})
	if err != nil {
		return ProcessDone{}, err
	}
	if !slices.ContainsFunc(own.Processes, func(x ProcessInfo) bool { return x.PID == req.PID }) {
		return ProcessDone{}, fault.Advise(fault.New("process", fault.NotExist, "%d", req.PID), "dfsctl proc list")
	}
	return p.signal(ctx, ProcessAsk{PID: req.PID, Signal: req.Signal}, false)
}
