package control

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"dfs/cluster/fault"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

// submitter serves "task/submit" and "task/batch". It turns the requests into Submit ops, and proposes the ops.
type submitter struct {
	log      planeLog
	tasks    taskFinder
	secrets  secretStore // nil: this peer runs no tasks
	mount    func() string
	runtimes *peerRuntimes
}

// taskFinder finds a task by its id or a prefix of its id. *tasks implements it.
type taskFinder interface {
	find(ctx context.Context, id string) (plane.Task, error)
}

func (s *submitter) routes(mux *http.ServeMux) {
	handle(mux, "task/submit", s.submit)
	handleUpTo(mux, "task/batch", batchMax, s.batch)
}

// submit submits a task or an array.
func (s *submitter) submit(ctx context.Context, a TaskAsk) (Submitted, error) {
	op, err := s.op(ctx, a)
	if err != nil {
		return Submitted{}, err
	}
	if a.Confidential {
		return s.proposeConfidential(ctx, op)
	}
	return s.propose(ctx, op)
}

// op builds and checks the Submit op for a task or an array.
func (s *submitter) op(ctx context.Context, a TaskAsk) (*plane.Submit, error) {
	spec, err := s.spec(ctx, a)
	if err != nil {
		return nil, err
	}
	op := &plane.Submit{Owner: a.Owner, Key: a.Key, Program: a.Program, Tasks: []plane.Spec{spec}}
	if a.Array != nil {
		if a.Array.Last < a.Array.First || a.Array.Last-a.Array.First >= plane.TasksAtOnce {
			return nil, fault.New("task submit", fault.Invalid, "an array has 1 to %d tasks", plane.TasksAtOnce)
		}
		op.AtOnce, op.Tasks = a.Array.AtOnce, nil
		shared := spec.Env
		for i := a.Array.First; i <= a.Array.Last; i++ {
			spec.Index = i
			spec.Env = append(slices.Clip(shared), fmt.Sprintf("DFS_INDEX=%d", i))
			op.Tasks = append(op.Tasks, spec)
		}
	}
	if a.Confidential {
		return op, nil // checked later, after proposeConfidential has removed the secret parts
	}
	return op, plane.Check(op)
}

// spec translates a request into a plane.Spec. It asks the cluster about inputs and earlier tasks.
func (s *submitter) spec(ctx context.Context, a TaskAsk) (plane.Spec, error) {
	runtime, err := s.runtimes.runtime(ctx, a)
	if err != nil {
		return plane.Spec{}, err
	}
	x := plane.Spec{
		Name: a.Name, Runtime: runtime, Function: a.Function, Args: a.Args, Command: a.Command,
		Dir: a.Dir, Mount: a.Mount, Out: a.Out,
		Env:      plane.RunOptions{As: identityOf(ctx), Grace: a.Grace}.Variables(a.Env),
		Priority: a.Priority, Estimate: int64(a.Estimate), Retries: a.Retries, Timeout: int64(a.Timeout),
		CPU: int64(a.CPU), Memory: a.Memory, Output: a.Output, Network: a.Network, Once: a.Once || a.Fed,
		Fed: a.Fed, Columns: uint64(a.Columns), Rows: uint64(a.Rows), Home: s.log.Self(), Parent: a.Parent,
		Claims: amounts(a.Claims), Like: similarityHashes(a), Certain: a.Cached != nil && *a.Cached,
	}
	if a.Fed && (a.Retries > 0 || a.Array != nil) {
		return x, fault.New("task submit", fault.Invalid,
			"a task with standard input can have neither retries nor an array")
	}
	if x.Name == "" && len(a.Command) > 0 {
		x.Name = a.Command[0]
	}
	x.Name = cmp.Or(printable(x.Name), "program")
	inputs, err := s.inputs(ctx, a)
	if err != nil {
		return x, err
	}
	if x.Mount == "" && s.mount != nil {
		if x.Mount = s.mount(); !path.IsAbs(x.Mount) { // Windows has no path that a program on Linux could use
			x.Mount = ""
		}
	}
	x.Near, x.Input = plane.Nearest(inputs)
	x.Reads = readDirs(a, inputs)
	if x.Same, err = cacheKey(a, inputs); err != nil {
		return x, err
	}
	for _, id := range a.After {
		t, err := s.tasks.find(ctx, id)
		if err != nil {
			return x, err
		}
		x.After = append(x.After, t.ID)
	}
	return x, nil
}

// printable replaces unprintable characters in name by U+FFFD. If name is too long, printable keeps its end.
func printable(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, name)
	for len(name) > plane.NameMax {
		_, size := utf8.DecodeRuneInString(name)
		name = name[size:]
	}
	return name
}

// propose proposes op. After a time-out it is unknown whether the tasks were created, and a second try could create
// them twice. So propose tries again only if op has an idempotency key.
func (s *submitter) propose(ctx context.Context, op *plane.Submit) (doc Submitted, err error) {
	bound, cancel := withinOrDefault(ctx, 0)
	defer cancel()
	var res plane.Result
	if op.Key != "" {
		res, err = s.log.proposeUntilKnown(bound, op)
	} else {
		res, err = s.log.Propose(bound, op)
	}
	doc = Submitted{Schema: Schema, IDs: []string{}, Again: res.Outcome == plane.Repeat, first: res.ID}
	for i := range uint64(res.Count) {
		doc.IDs = append(doc.IDs, taskID(res.ID+i))
	}
	return doc, s.adviseOnClaims(ctx, op, err)
}

// adviseOnClaims adds advice to err if a task claims more of a resource than the bank's total.
func (s *submitter) adviseOnClaims(ctx context.Context, op *plane.Submit, err error) error {
	if k := fault.KindOf(err); k != fault.Refused && k != fault.NotExist {
		return err
	}
	for _, t := range op.Tasks {
		for _, c := range t.Claims {
			r, unread := s.log.askFresh(ctx, plane.Ask{What: plane.AskBank})
			if unread != nil {
				return err
			}
			if i := slices.Index(r.Bank.Types, c.Resource); i < 0 || c.N > r.Bank.Total[i] {
				return fault.Advise(err, "claim less, or, if the cluster has so many: dfsctl bank resource %s=%d",
					c.Resource, c.N)
			}
		}
	}
	return err
}

// proposeConfidential stores the program and arguments of op on this peer only. The proposed tasks refer to these
// secrets by name.
func (s *submitter) proposeConfidential(ctx context.Context, op *plane.Submit) (doc Submitted, err error) {
	if s.secrets == nil {
		return doc, fault.New("task submit", fault.Refused,
			"this peer runs no tasks, and no other peer may run a confidential one")
	}
	var names []string
	for i, spec := range op.Tasks {
		if len(spec.Claims) > 0 {
			return doc, fault.New("task submit", fault.Refused,
				"all peers see the bank: a confidential task cannot claim resources")
		}
		name, err := s.secrets.SaveSecret(worker.Secret{Spec: spec, Program: op.Program})
		if err != nil {
			return doc, err
		}
		names = append(names, name)
		op.Tasks[i] = plane.Spec{
			Home: spec.Home, Private: name, Priority: spec.Priority, Retries: spec.Retries,
			Once: spec.Once, After: spec.After,
		}
	}
	op.Program = nil
	doc, err = s.propose(ctx, op)
	if doc.Again && err == nil {
		// The idempotency key was used before. There are two possible reasons. Either an earlier request used the key,
		// or a try of this very op succeeded and its answer was lost. In the second case the stored task refers to the
		// secret that was just saved. That secret must stay, and the client is told that the task is new.
		var r plane.Reply
		r, err = s.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: doc.first})
		doc.Again = err == nil && first(r.Tasks).Private != names[0]
	}
	if doc.Again || err != nil && !outcomeUnknown(err) {
		for _, n := range names {
			s.secrets.DeleteSecret(n)
		}
	}
	return doc, err
}
