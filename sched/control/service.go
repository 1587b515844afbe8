package control

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"dfs/cluster/admin"
	"dfs/sched/plane/link"
	"dfs/sched/trust"
	"dfs/sched/worker"
)

// Schema is the value of "schema" in every document.
const Schema = 1

// Service answers the verbs of the control plane. Safe for concurrent use.
type Service struct {
	log      stateClient
	topics   *topicWatcher
	sessions *sessionRenewer
	audit    *auditLog
	trust    *trust.Client // see worker.Options

	gateHolds atomic.Uint64 // counts the requests for permits, messages and claims over the JSON protocol

	keys       *kvHandler
	semaphores *semaphoreHandler
	queues     *queueHandler
	bank       *bankersAlgorithmHandler
	memories   *simulatedMemoryHandler
	deadlocks  *deadlockHandler
	processes  *processHandler
	schedule   *schedulingPolicyHandler
	quotas     *quotaHandler

	submitter *taskSubmitter
	tasks     *taskHandler
	outputs   *outputHandler
	feeder    *stdinFeeder
	signals   *signalSender
	live      *liveUsageHandler
	worker    *worker.Worker // nil: this peer runs no tasks
}

// New makes a Service on a link.Daemon; logger may be nil. Calls that wait need Run.
func New(daemon link.State, logger *slog.Logger) *Service {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}

	logins := &memberLogins{}
	client := stateClient{memberState{accountingState{daemon}, logins}, logger}
	s := &Service{
		log:      client,
		topics:   newTopicWatcher(),
		sessions: newSessionRenewer(client),
		audit:    &auditLog{logger: logger},
	}

	s.keys = &kvHandler{client, s.topics, s.sessions}
	s.semaphores = &semaphoreHandler{client, s.topics, s.sessions, newReadCoalescer(client)}
	s.queues = &queueHandler{client, s.topics, s.sessions, newWaiterQueuesByName()}
	s.bank = &bankersAlgorithmHandler{client, s.topics, s.sessions}
	s.memories = &simulatedMemoryHandler{client}
	s.deadlocks = &deadlockHandler{client, s.audit}
	s.schedule = &schedulingPolicyHandler{client, s.audit}
	s.quotas = &quotaHandler{client, s.audit}

	s.signals = &signalSender{log: client}
	s.tasks = &taskHandler{log: client, topics: s.topics, signals: s.signals, logins: logins}
	s.processes = &processHandler{
		log:      client,
		topics:   s.topics,
		sessions: s.sessions,
		tasks:    s.tasks,
		bindMu:   newCtxMutex(),
		signals:  s.signals,
	}

	s.submitter = &taskSubmitter{log: client, tasks: s.tasks, runtimes: &installedRuntimesCache{log: client}}
	s.outputs = &outputHandler{log: client, topics: s.topics, tasks: s.tasks, fetcher: jsonOutputFetcher{client}}
	s.live = &liveUsageHandler{tasks: s.tasks}
	s.feeder = &stdinFeeder{log: client, topics: s.topics}
	return s
}

// Work connects the Service with this peer's worker. The worker stores the secrets of confidential tasks, and the input
// and output of all tasks that run here. Call Work before Run and Register. Without it, this peer runs no tasks.
func (s *Service) Work(w *worker.Worker) {
	s.submitter.secrets = w
	s.tasks.secrets = w
	s.tasks.logins.lookUp = func(uid uint32) string { return accountName(w.IDs().Users.Here(uid)) }
	s.submitter.mountPoint = w.Mount
	s.submitter.idMapping = w.IDs()
	s.submitter.checkReadable = w.Readable
	s.submitter.abilities = w.Abilities
	s.submitter.worker = w
	s.submitter.runtimes.ensureReported = w.EnsureReported
	s.worker = w
	s.trust = w.Trust()
	s.feeder.trust = w.Trust()
	s.outputs.taskIO = w
	s.feeder.taskIO = w
	s.feeder.worker = w
	s.signals.taskIO = w
	s.live.meter = w
}

// UseDaemon gives the Service a client of the daemon's admin socket. The Service uses it to learn which peers are dead,
// and to record administrative acts. Call UseDaemon before Register.
func (s *Service) UseDaemon(daemon *admin.Client) {
	s.processes.peers = daemon
	s.audit.recorder = daemon
}

// UseOutputFetcher lets the Service get the output of other peers' tasks in large parts, and not as JSON. Call it
// before Register.
func (s *Service) UseOutputFetcher(fetcher link.OutputFetcher) { s.outputs.fetcher = fetcher }

// Run follows changes of the state, renews sessions and removes old secrets until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	loops.Go(func() { s.sessions.run(ctx) })
	loops.Go(func() { s.processes.run(ctx) })
	loops.Go(func() { s.tasks.sweepSecrets(ctx, secretSweepInterval) })
	loops.Go(func() { s.topics.run(ctx, s.log) })
	loops.Wait()
	return nil
}

// Register adds the verbs to mux, each as POST /v1/NOUN/VERB.
func (s *Service) Register(mux *http.ServeMux) {
	for _, part := range []interface{ registerRoutes(*http.ServeMux) }{
		s.keys, s.semaphores, s.queues, s.bank, s.memories, s.deadlocks, s.processes, s.schedule, s.quotas,
		s.submitter, s.tasks, s.outputs, s.feeder, s.signals, s.live,
	} {
		part.registerRoutes(mux)
	}
	s.registerLimits(mux)
	s.registerTaskProcesses(mux)
}
