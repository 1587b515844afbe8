package control

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"unicode/utf8"

	"dfs/cluster/people"
	"dfs/net/escape"
	"dfs/net/fault"
	"dfs/net/frozen"
	"dfs/sched/gpu"
	"dfs/sched/plane"
	"dfs/sched/worker"
)

// taskSubmitter serves "task/submit" and "task/batch". It turns the requests into Submit ops, and proposes the ops.
type taskSubmitter struct {
	log           stateClient
	tasks         *taskHandler
	secrets       secretStore // nil: this peer runs no tasks
	mountPoint    func() string
	runtimes      *installedRuntimesCache
	idMapping     people.IDs
	checkReadable func(*plane.Identity, string) error // see worker.Readable

	abilities func() uint64  // see worker.Abilities; nil: this peer runs no tasks
	worker    *worker.Worker // likewise
}

func (s *taskSubmitter) registerRoutes(mux *http.ServeMux) {
	handle(mux, "task/submit", s.submit)
	handleUpTo(mux, "task/batch", batchRequestMax, s.batch)
	handle(mux, "task/retry", s.retry)
	handle(mux, "task/mode", s.mode)
}

// submit serves "task/submit". It creates one task, or an array: several tasks that differ only in their index.
func (s *taskSubmitter) submit(ctx context.Context, req TaskAsk) (Submitted, error) {
	return s.submitWith(ctx, req, s.newLanguageChooser())
}

func (s *taskSubmitter) submitWith(ctx context.Context, req TaskAsk, languages *languageChooser) (Submitted, error) {
	op, err := s.buildSubmitOp(ctx, req, languages)
	if err != nil {
		return Submitted{}, err
	}

	dependencies := newDependencyResolver(s.tasks)
	if err := dependencies.addTo(ctx, op, req); err != nil {
		return Submitted{}, err
	}

	unfit := s.newUnfitTasks(ctx)
	unfit.add(op, req.Confidential, s.runtimes.reports(ctx))

	propose := s.propose
	if req.Confidential {
		propose = s.proposeConfidential
	}
	doc, err := propose(ctx, op)
	if !doc.Again {
		doc.Notes = dependencies.notes()
		doc.Unfit = unfit.note()
	}
	return doc, err
}

// buildSubmitOp builds the Submit op for one task or for an array of tasks, and checks that the op is valid.
func (s *taskSubmitter) buildSubmitOp(
	ctx context.Context, req TaskAsk, languages *languageChooser,
) (op *plane.Submit, err error) {
	member := memberOf(ctx)
	if member != "" {
		if req, err = s.restrictForMember(ctx, req); err != nil {
			return nil, err
		}
	}

	req.Peer, err = languages.chosenPeer(ctx, req)
	if err != nil {
		return nil, err
	}

	if err := s.checkCPUsFit(ctx, req); err != nil {
		return nil, err
	}

	spec, err := s.buildSpec(ctx, req, languages)
	if err != nil {
		return nil, err
	}
	if spec.NoSandbox {
		if err := languages.checkAdmitted(ctx, req, spec); err != nil {
			return nil, err
		}
	}
	if member != "" {
		scopeToMember(&spec, member)
	}

	op = &plane.Submit{Owner: req.Owner, Key: req.Key, Program: req.Program, Tasks: []plane.Spec{spec}}
	if req.Array != nil {
		numbers, err := req.Array.Numbers()
		if err != nil {
			return nil, err
		}
		op.AtOnce = req.Array.AtOnce
		op.Tasks = nil
		sharedEnv := spec.Env
		for _, number := range numbers {
			spec.Index = number
			spec.Env = append(slices.Clip(sharedEnv), fmt.Sprintf("DFS_INDEX=%d", spec.Index))
			op.Tasks = append(op.Tasks, spec)
		}
	}
	addSlurmVariables(op.Tasks, req)
	user := cmp.Or(s.tasks.logins.of(req.Owner), plane.OwnerName(req.Owner))
	for i := range op.Tasks {
		setLogs(&op.Tasks[i], req, user)
		setOutDir(&op.Tasks[i], req, user)
	}

	if req.Confidential && member == "" {
		return op, nil // proposeConfidential rewrites op first; the daemon checks it when it is proposed
	}
	return op, plane.Check(op)
}

// buildSpec translates a request into a plane.Spec. For that it asks the daemon which peers store the task's input
// files. The tasks that it must wait for are left to a dependencyResolver.
func (s *taskSubmitter) buildSpec(ctx context.Context, req TaskAsk, languages *languageChooser) (plane.Spec, error) {
	language, err := languages.choose(ctx, req)
	if err != nil {
		return plane.Spec{}, err
	}

	var options plane.RunOptions
	options, req.Env = plane.SplitOptions(req.Env) // the client may set options, but never the user
	options.As = identityOf(ctx).Renumbered(s.idMapping.Users.Drive, s.idMapping.Groups.Drive)
	options.Grace = req.Grace
	req.Runtime = language.runtime
	options.WhyStarlark = language.whyStarlark
	options.Peer = req.Peer

	spec := plane.Spec{
		Name:       req.Name,
		Runtime:    s.trustedRuntime(ctx, req, req.Runtime),
		Function:   req.Function,
		Args:       req.Args,
		Command:    req.Command,
		Label:      req.Label,
		Dir:        req.Dir,
		Mount:      req.Mount,
		Out:        req.Out,
		Slurm:      req.Slurm,
		CPUs:       req.CPUs,
		Env:        options.Variables(req.Env),
		Priority:   req.Priority,
		Estimate:   int64(req.Estimate),
		Retries:    req.Retries,
		Timeout:    int64(req.Timeout),
		CPU:        int64(req.CPU),
		Memory:     req.Memory,
		Output:     req.Output,
		Network:    req.Network,
		NoSandbox:  req.NoSandbox,
		GPUs:       req.GPUs,
		GPUType:    req.GPUType,
		Once:       req.Once || req.Fed,
		Fed:        req.Fed,
		Columns:    uint64(req.Columns),
		Rows:       uint64(req.Rows),
		Home:       s.log.Self(),
		Parent:     req.Parent,
		Claims:     sortedAmounts(req.Claims),
		Like:       similarityHashes(req),
		TrustCache: req.Cached != nil && *req.Cached,
	}
	if req.MaxFailures > 0 {
		spec.MaxFailures = req.MaxFailures
		spec.Sweep = options.Batch.Random
	}

	if req.Fed && (req.Retries > 0 || req.Array != nil) {
		return spec, fault.New("task submit", fault.Invalid,
			"a task with standard input can have neither retries nor an array")
	}

	if err := gpu.CheckType(req.GPUType); err != nil {
		return spec, fault.WrapKind("task submit", fault.Invalid, err)
	}
	if printableName(req.Label) != req.Label {
		return spec, fault.New("task submit", fault.Invalid, "a label is one line of at most %d printable bytes",
			plane.NameMax)
	}
	if spec.Name == "" && len(req.Command) > 0 {
		spec.Name = req.Command[0]
	}
	spec.Name = cmp.Or(printableName(spec.Name), "program")

	inputs, err := s.lookUpInputs(ctx, req)
	if err != nil {
		return spec, err
	}

	if spec.Mount == "" && s.mountPoint != nil {
		spec.Mount = s.mountPoint()
	}
	spec.Mount = plane.SeenAs(spec.Mount)

	spec.Near, spec.Input = plane.Nearest(inputs)
	spec.Reads = inputDirs(req, inputs)
	spec.Same, err = cacheKey(req, options, inputs)
	return spec, err
}

// printableName replaces unprintable characters in name by U+FFFD. If name is too long, printableName keeps its end.
func printableName(name string) string {
	name = escape.Replace(name, frozen.IsPrint)
	for len(name) > plane.NameMax {
		_, size := utf8.DecodeRuneInString(name)
		name = name[size:]
	}
	return name
}

// propose proposes op, and returns the ids of the tasks. After a time-out it is unknown whether the tasks were created,
// and a second try could create them twice. So propose tries again only if op has an idempotency key: the state
// remembers such keys, and creates no tasks for a key that it has seen before.
func (s *taskSubmitter) propose(ctx context.Context, op *plane.Submit) (doc Submitted, err error) {
	opCtx, cancel := withTimeoutOrDefault(ctx, 0)
	defer cancel()
	res, err := s.proposeAndMark(opCtx, []plane.Submit{*op}, func() (plane.Result, error) {
		if op.Key != "" {
			return s.log.proposeUntilKnown(opCtx, op)
		}
		return s.log.Propose(opCtx, op)
	})

	doc = Submitted{Schema: Schema, IDs: []string{}, Again: res.Outcome == plane.Repeat, firstID: res.ID}
	doc.IDs = appendTaskIDs(doc.IDs, res.ID, int(res.Count))
	return doc, s.adviseOnClaims(ctx, op, err)
}

// appendTaskIDs appends count consecutive ids.
func appendTaskIDs(ids []string, first uint64, count int) []string {
	for i := range uint64(count) {
		ids = append(ids, taskID(first+i))
	}
	return ids
}

// adviseOnClaims returns err, the error of proposing op. If a task of op claims a resource that the bank lacks, or more
// of a resource than exists, adviseOnClaims adds a hint for the user.
func (s *taskSubmitter) adviseOnClaims(ctx context.Context, op *plane.Submit, err error) error {
	if k := fault.KindOf(err); k != fault.Refused && k != fault.NotExist {
		return err
	}
	for _, t := range op.Tasks {
		for _, c := range t.Claims {
			r, askErr := s.log.askFresh(ctx, plane.Ask{What: plane.AskBank})
			if askErr != nil {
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

// publicSpec returns the fields of a confidential task that all peers need in order to schedule it.
func publicSpec(spec plane.Spec, owner string) plane.Spec {
	return plane.Spec{
		Home:         spec.Home,
		Priority:     spec.Priority,
		Retries:      spec.Retries,
		Once:         spec.Once,
		After:        spec.After,
		Network:      spec.Network && plane.IsMember(owner),
		AfterBatches: spec.AfterBatches,
		CPUs:         spec.CPUs,
		Memory:       spec.Memory,
		NoSandbox:    spec.NoSandbox,
		GPUs:         spec.GPUs,
		GPUType:      spec.GPUType,
		AfterAny:     spec.AfterAny,
		MaxFailures:  spec.MaxFailures,
		Sweep:        spec.Sweep,
	}
}

// proposeConfidential submits tasks whose program and arguments must stay out of the log, which all peers can read. For
// each task it saves these details in a file on this peer, called a secret. The proposed op has only the name of the
// secret and a few fields for scheduling. So only this peer can run the tasks.
func (s *taskSubmitter) proposeConfidential(ctx context.Context, op *plane.Submit) (doc Submitted, err error) {
	if s.secrets == nil {
		return doc, fault.New("task submit", fault.Refused,
			"this peer runs no tasks, and no other peer may run a confidential one")
	}

	if err := s.checkSecretTimeout(ctx, op); err != nil {
		return doc, err
	}

	var secretNames []string
	for i, spec := range op.Tasks {
		if len(spec.Claims) > 0 {
			return doc, fault.New("task submit", fault.Refused,
				"all peers see the bank: a confidential task cannot claim resources")
		}
		name, err := s.secrets.SaveSecret(worker.Secret{Spec: spec, Program: op.Program})
		if err != nil {
			return doc, err
		}
		secretNames = append(secretNames, name)
		op.Tasks[i] = publicSpec(spec, op.Owner)
		op.Tasks[i].Private = name
	}

	op.Program = nil
	doc, err = s.propose(ctx, op)
	if doc.Again && err == nil {
		// The state already knew the idempotency key. Usually an earlier request has used the key, and the secrets that
		// were just saved are not needed. But s.propose may also have sent op twice, because the answer to its first
		// try was lost. Then the tasks are new and need their secrets. To tell the two cases apart, check whether the
		// first task in the state refers to the secret that was just saved.
		var r plane.Reply
		r, err = s.log.askFresh(ctx, plane.Ask{What: plane.AskTask, Number: doc.firstID})
		doc.Again = err == nil && firstTask(r.Tasks).Private != secretNames[0]
	}

	if doc.Again || (err != nil && !outcomeUnknown(err)) { // this request has created no tasks
		for _, name := range secretNames {
			s.secrets.DeleteSecret(name)
		}
	}
	return doc, err
}
