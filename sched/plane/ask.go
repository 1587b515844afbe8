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
	// Reports has the Runtimes of each member that may take tasks, also while it is away. The daemon answers it.
	AskAbilities
	AskProposers // Reports has the Proposer of each member that may submit tasks; below level.Level28 it is empty
	AskUsage     // From and Number: the arguments of View.Usage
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

// AskWholeQueue returns a question like AskWork, whose answer lists every ready task: see View.wholeQueue.
func AskWholeQueue() Ask { return Ask{What: AskWork, Limit: TasksMax} }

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
	Tasks      []Task // of AskWork: see memberSlotUsage
	Program    []byte
	Checkpoint []byte // of AskTask with Variant
	Work       []Ready
	Attempts   []Attempt
	Reports    []Report // of AskWork: of all members, by name
	Processes  []Process
	Schedule   Schedule
	Accounts   []Account
	Input      Input

	Room RoomFacts `level:"25"` // of AskWork

	Loads []AccountLoad `level:"28"` // of AskAccounts

	Usage []Usage `level:"28"`
}

// Lock is a file lock, or a wait for one, as part of the wait-for graph.
type Lock struct {
	Process  string
	Resource string
	Waits    bool
}

func (r *Reply) fields(f *wire.FieldCodec) {
	wire.Uints(f, &r.Revision)
	wire.Bools(f, &r.More)
	if boolWithAddedFields(f, &r.Ready, level28Fields.when(len(r.Usage) > 0), level28Fields) != 0 {
		wire.List(f, &r.Usage, replyItemsMax, func(u *Usage) { u.fields(f) })
	}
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
	wire.CopiedBytes(f, &r.Program, ProgramMax)
	wire.CopiedBytes(f, &r.Checkpoint, ValueMax)
	wire.List(f, &r.Work, replyItemsMax, func(x *Ready) { x.fields(f) })
	wire.List(f, &r.Attempts, replyItemsMax, func(a *Attempt) { a.fields(f) })
	wire.List(f, &r.Reports, replyItemsMax, func(w *Report) { w.fields(f) })
	wire.List(f, &r.Processes, replyItemsMax, func(p *Process) { p.fields(f) })
	r.Schedule.fields(f)
	wire.List(f, &r.Accounts, AccountsMax, func(a *Account) { a.fields(f) })
	r.Input.fields(f)
	if !f.More(len(r.Room.Starts)+len(r.Room.Kept)+len(r.Loads) > 0) {
		return
	}
	r.Room.fields(f)
	if f.More(len(r.Loads) > 0) {
		wire.List(f, &r.Loads, replyItemsMax, func(l *AccountLoad) { l.fields(f) })
	}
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
func (v View) Answer(ask Ask) (reply Reply, err error) {
	if reason, stopped, err := v.Stopped(); err != nil || stopped {
		if err == nil {
			err = stoppedError(reason)
		}
		return reply, err
	}

	switch ask.What {
	case AskEntry, AskList, AskSince:
		return v.answerKeys(ask)
	case AskSession:
		reply.Sessions = make([]Session, 1)
		reply.Sessions[0], err = v.Session(ask.Number)
	case AskSessions:
		reply.Sessions, err = v.Sessions()
	case AskSemaphore:
		reply.Semaphores = make([]Semaphore, 1)
		reply.Semaphores[0], err = v.Semaphore(ask.Name)
	case AskSemaphores:
		reply.Semaphores, err = v.Semaphores()
	case AskQueue, AskReady:
		return v.answerQueue(ask)
	case AskQueues:
		reply.Queues, err = v.Queues()
	case AskBank:
		reply.Bank, err = v.Bank()
	case AskArena:
		reply.Arenas = make([]Arena, 1)
		reply.Arenas[0], err = v.Arena(ask.Name)
	case AskArenas:
		reply.Arenas, err = v.Arenas()
	case AskGraph:
		return v.answerGraph()
	case AskTask, AskTasks, AskEnded, AskWork:
		return v.answerTasks(ask)
	case AskAccounts:
		reply.Accounts, err = v.Accounts()
		if err == nil {
			reply.Loads, err = v.accountLoads()
		}
	case AskProposers:
		reply.Reports, err = v.proposers()
	case AskUsage:
		reply.Usage, err = v.Usage(int64(ask.From), int64(ask.Number))
	case AskProcesses:
		reply.Processes, err = v.Processes()
	default:
		err = fault.New("plane ask", fault.Invalid, "a question that this version does not know")
	}
	return reply, err
}

func (v View) answerKeys(ask Ask) (reply Reply, err error) {
	reply.Revision, err = v.Revision()
	if err != nil {
		return reply, err
	}
	switch ask.What {
	case AskEntry:
		e, ok, err := v.Get(ask.Name)
		if err != nil {
			return reply, err
		}
		if !ok {
			return reply, fault.New("kv get", fault.NotExist, "%s", ask.Name)
		}
		reply.Entries = []kv.Entry{e}
	case AskList:
		reply.Entries, err = v.List(ask.Name, ask.After, ask.limit()+1)
		reply.Entries, reply.More = limitList(reply.Entries, ask.limit(), func(e kv.Entry) int {
			return len(e.Key) + len(e.Value)
		})
	default:
		reply.Events, err = v.Since(ask.From, ask.limit())
	}
	return reply, err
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

func (v View) answerQueue(ask Ask) (reply Reply, err error) {
	q, err := v.Queue(ask.Name)
	if err != nil {
		return reply, err
	}

	reply.Queues = []Queue{q}
	if ask.What == AskReady {
		reply.Ready, err = v.HasCopy(ask.Name, ask.Number)
		if err != nil || reply.Ready || ask.Variant {
			return reply, err
		}
		messages, err := v.Ready(q, 1)
		reply.Ready = len(messages) > 0
		return reply, err
	}
	size := func(m Message) int { return len(m.Body) }
	reply.Messages, err = v.Ready(q, ask.limit()+1)
	if err != nil {
		return reply, err
	}
	reply.Messages, reply.More = limitList(reply.Messages, ask.limit(), size)

	reply.InFlight, err = v.InFlight(q, ask.limit())
	if err != nil {
		return reply, err
	}
	reply.InFlight, _ = limitList(reply.InFlight, ask.limit(), size)
	return reply, nil
}

func (v View) answerGraph() (reply Reply, err error) {
	reply.Sessions, err = v.Sessions()
	if err != nil {
		return reply, err
	}

	reply.Semaphores, err = v.Semaphores()
	if err != nil {
		return reply, err
	}

	reply.Listeners, err = v.listeners(reply.Sessions)
	if err != nil {
		return reply, err
	}

	reply.Bank, err = v.Bank()
	return reply, err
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
