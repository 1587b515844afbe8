package plane

import (
	"dfs/net/fault"
	"dfs/net/wire"
	"dfs/osmodel/kv"
)

// The questions, with the fields of Ask that they use.
const (
	AskEntry      uint8 = iota // Name: a key
	AskList                    // Name: a prefix; After, Limit
	AskSince                   // From: a revision; Limit
	AskSession                 // Number
	AskSessions                //
	AskSemaphore               // Name
	AskSemaphores              //
	AskQueue                   // Name; up to Limit ready messages, and as many received ones
	AskQueues                  //
	AskReady                   // Name of a queue, Number of a session: can it receive something
	AskBank                    //
	AskArena                   // Name
	AskArenas                  //
	AskGraph                   // everything that the wait-for graph needs
	AskTask                    // Number; with Variant also its program and checkpoint
	AskTasks                   // From: the first id; Limit
	// Limit: the newest ended tasks; if From is not 0, only tasks whose End is below From
	AskEnded
	AskProcesses // the process table
	AskWork      // tasks that can be taken, running attempts, workers, and the schedule
	AskAccounts  // of users and peers
	AskInput     // Name: a path on the drive; the daemon answers it, not a View
	// Reports has the Runtimes of each member that may take tasks, also while it is away. Ready says whether the
	// cluster has reached level.NoSurprises. The daemon answers it.
	AskAbilities
)

const (
	answerItemsMax = 1_000   // items in an answer
	answerBytesMax = 1 << 20 // bytes of keys, values and bodies in an answer
)

// Ask is a question about the state.
type Ask struct {
	What   uint8
	Name   string
	After  string
	From   uint64
	Number uint64
	// Variant selects the second form of three questions. AskReady then looks only at copies of broadcasts. AskTask
	// also returns the program and the checkpoint. AskWork returns all ready tasks, not only the first ones.
	Variant bool
	Limit   uint64
}

// AskTaskWithProgram returns the question for a task with its program and its checkpoint.
func AskTaskWithProgram(id uint64) Ask { return Ask{What: AskTask, Number: id, Variant: true} }

// AskAllWork returns the question for the running attempts and all ready tasks.
func AskAllWork() Ask { return Ask{What: AskWork, Variant: true} }

func (a *Ask) fields(f *wire.FieldCodec) {
	wire.Byte(f, &a.What)
	wire.String(f, &a.Name, KeyMax)
	wire.String(f, &a.After, KeyMax)
	wire.Uints(f, &a.From)
	wire.Uints(f, &a.Number)
	wire.Bools(f, &a.Variant)
	wire.Uints(f, &a.Limit)
}

// Reply answers an Ask. The question decides which fields are set.
type Reply struct {
	Revision   uint64
	More       bool // there are more items
	Ready      bool
	Entries    []kv.Entry
	Events     []kv.Event
	Sessions   []Session
	Semaphores []Semaphore
	Queues     []Queue
	Messages   []Message // ready
	InFlight   []Message
	Bank       Bank
	Arenas     []Arena
	Locks      []Lock // of AskGraph
	Listeners  []Listener
	Tasks      []Task // of AskWork: see membersTurns
	Program    []byte
	Checkpoint []byte // a checkpoint
	Work       []Ready
	Attempts   []Attempt
	Reports    []Report // of AskWork: of all members, by name
	Processes  []Process
	Schedule   Schedule
	Accounts   []Account
	Input      Input
}

// Lock is a file lock, or a wait for one, as part of the wait-for graph.
type Lock struct {
	Process  string
	Resource string
	Waits    bool
}

func (r *Reply) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.Revision)
	wire.Bools(f, &r.More, &r.Ready)
	wire.List(f, &r.Entries, replyItemsMax, func(e *kv.Entry) { (*kvEntry)(e).fields(f) })
	wire.List(f, &r.Events, replyItemsMax, func(e *kv.Event) { (*kvEvent)(e).fields(f) })
	wire.List(f, &r.Sessions, SessionsMax, func(s *Session) { s.fields(f) })
	wire.List(f, &r.Semaphores, SemaphoresMax, func(s *Semaphore) { s.fields(f) })
	wire.List(f, &r.Queues, QueuesMax, func(q *Queue) { q.fields(f) })
	wire.List(f, &r.Messages, replyItemsMax, func(m *Message) { m.fields(f) })
	wire.List(f, &r.InFlight, replyItemsMax, func(m *Message) { m.fields(f) })

	r.Bank.fields(f)
	wire.List(f, &r.Arenas, ArenasMax, func(a *Arena) { a.fields(f) })
	wire.List(f, &r.Locks, replyItemsMax, func(l *Lock) {
		wire.String(f, &l.Process, KeyMax)
		wire.String(f, &l.Resource, 4*KeyMax)
		wire.Bools(f, &l.Waits)
	})
	wire.List(f, &r.Listeners, replyItemsMax, func(l *Listener) { l.fields(f) })
	wire.List(f, &r.Tasks, replyItemsMax, func(t *Task) { t.fields(f) })
	wire.OwnBytes(f, &r.Program, ProgramMax)
	wire.OwnBytes(f, &r.Checkpoint, ValueMax)
	wire.List(f, &r.Work, replyItemsMax, func(x *Ready) { x.fields(f) })
	wire.List(f, &r.Attempts, replyItemsMax, func(a *Attempt) { a.fields(f) })
	wire.List(f, &r.Reports, replyItemsMax, func(w *Report) { w.fields(f) })
	wire.List(f, &r.Processes, replyItemsMax, func(p *Process) { p.fields(f) })
	r.Schedule.fields(f)
	wire.List(f, &r.Accounts, AccountsMax, func(a *Account) { a.fields(f) })
	r.Input.fields(f)
}

const replyItemsMax = 100_000

// EncodeAsk encodes a question for another process.
func EncodeAsk(a Ask) []byte { return encode(&a) }

// DecodeAsk is the inverse of EncodeAsk. Its error is of kind fault.Invalid.
func DecodeAsk(b []byte) (a Ask, err error) { return a, decode(b, &a) }

// EncodeReply encodes an answer.
func EncodeReply(r Reply) []byte { return encode(&r) }

// DecodeReply is the inverse of EncodeReply. Its error is of kind fault.Invalid.
func DecodeReply(b []byte) (r Reply, err error) { return r, decode(b, &r) }

func (a Ask) limit() int {
	if a.Limit == 0 || a.Limit > answerItemsMax {
		return answerItemsMax
	}
	return int(a.Limit)
}

// Answer answers a question. Its errors are of kind fault.NotExist, fault.Stale or fault.Invalid.
func (v View) Answer(a Ask) (r Reply, err error) {
	if reason, stopped, err := v.Stopped(); err != nil || stopped {
		if err == nil {
			err = stoppedError(reason)
		}
		return r, err
	}

	switch a.What {
	case AskEntry, AskList, AskSince:
		return v.answerKeys(a)
	case AskSession:
		r.Sessions = make([]Session, 1)
		r.Sessions[0], err = v.Session(a.Number)
	case AskSessions:
		r.Sessions, err = v.Sessions()
	case AskSemaphore:
		r.Semaphores = make([]Semaphore, 1)
		r.Semaphores[0], err = v.Semaphore(a.Name)
	case AskSemaphores:
		r.Semaphores, err = v.Semaphores()
	case AskQueue, AskReady:
		return v.answerQueue(a)
	case AskQueues:
		r.Queues, err = v.Queues()
	case AskBank:
		r.Bank, err = v.Bank()
	case AskArena:
		r.Arenas = make([]Arena, 1)
		r.Arenas[0], err = v.Arena(a.Name)
	case AskArenas:
		r.Arenas, err = v.Arenas()
	case AskGraph:
		return v.answerGraph()
	case AskTask, AskTasks, AskEnded, AskWork:
		return v.answerTasks(a)
	case AskAccounts:
		r.Accounts, err = v.Accounts()
	case AskProcesses:
		r.Processes, err = v.Processes()
	default:
		err = fault.New("plane ask", fault.Invalid, "a question that this version does not know")
	}
	return r, err
}

func (v View) answerKeys(a Ask) (r Reply, err error) {
	r.Revision, err = v.Revision()
	if err != nil {
		return r, err
	}
	switch a.What {
	case AskEntry:
		e, ok, err := v.Get(a.Name)
		if err != nil {
			return r, err
		}
		if !ok {
			return r, fault.New("kv get", fault.NotExist, "%s", a.Name)
		}
		r.Entries = []kv.Entry{e}
	case AskList:
		r.Entries, err = v.List(a.Name, a.After, a.limit()+1)
		r.Entries, r.More = limitList(r.Entries, a.limit(), func(e kv.Entry) int { return len(e.Key) + len(e.Value) })
	default:
		r.Events, err = v.Since(a.From, a.limit())
	}
	return r, err
}

// limitList limits a list by number and bytes, but keeps one item at least. It reports whether the list was longer.
func limitList[T any](list []T, limit int, size func(T) int) ([]T, bool) {
	sum := 0
	for i, e := range list {
		sum += size(e)
		if i == limit || (sum > answerBytesMax && i > 0) {
			return list[:i], true
		}
	}
	return list, false
}

func (v View) answerQueue(a Ask) (r Reply, err error) {
	q, err := v.Queue(a.Name)
	if err != nil {
		return r, err
	}

	r.Queues = []Queue{q}
	if a.What == AskReady {
		r.Ready, err = v.HasCopy(a.Name, a.Number)
		if err != nil || r.Ready || a.Variant {
			return r, err
		}
		ms, err := v.Ready(q, 1)
		r.Ready = len(ms) > 0
		return r, err
	}
	size := func(m Message) int { return len(m.Body) }
	r.Messages, err = v.Ready(q, a.limit()+1)
	if err != nil {
		return r, err
	}
	r.Messages, r.More = limitList(r.Messages, a.limit(), size)

	r.InFlight, err = v.InFlight(q, a.limit())
	if err != nil {
		return r, err
	}
	r.InFlight, _ = limitList(r.InFlight, a.limit(), size)
	return r, nil
}

func (v View) answerGraph() (r Reply, err error) {
	r.Sessions, err = v.Sessions()
	if err != nil {
		return r, err
	}

	r.Semaphores, err = v.Semaphores()
	if err != nil {
		return r, err
	}

	r.Listeners, err = v.listeners(r.Sessions)
	if err != nil {
		return r, err
	}

	r.Bank, err = v.Bank()
	return r, err
}

// Graph returns the wait-for graph of an answer to AskGraph.
func (r Reply) Graph() *Graph {
	names := map[uint64]string{}
	for _, s := range r.Sessions {
		names[s.ID] = s.Process()
	}
	owner := func(id uint64) string { return names[id] }

	g := NewGraph()
	for _, s := range r.Semaphores {
		g.addSemaphore(s, owner)
	}
	g.addBank(r.Bank, owner)
	for _, l := range r.Listeners {
		g.addListener(l, owner(l.Session))
	}

	for _, l := range r.Locks {
		if l.Waits {
			g.Wants(l.Process, l.Resource, 1, 0)
		} else {
			g.Holds(l.Process, l.Resource, 1, 0)
		}
	}
	return g
}
