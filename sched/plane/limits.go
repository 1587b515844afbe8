package plane

import (
	"time"
	"unicode/utf8"

	"dfs/net/fault"
	"dfs/net/frozen"
	"dfs/osmodel/kv"
)

// Limits. They are part of the format: peers with different limits would get different states.
const (
	NameMax  = 128 // bytes of a name, except of a key
	OwnerMax = 128

	SessionsMax = 10_000
	OwnedMax    = 1_000 // things that a session holds
	TTLMin      = time.Second
	TTLMax      = 30 * 24 * time.Hour

	KeyMax     = kv.KeyMax
	ValueMax   = kv.ValueMax
	KeysMax    = 100_000
	KeyBytes   = 64 << 20 // bytes of keys and values together
	StepsMax   = 64       // steps of a transaction, and conditions
	HistoryMax = 4096     // events that are kept for watches
	HistoryLen = 8 << 20  // bytes of these events

	SemaphoresMax     = 2_000
	PermitsMax        = 1_000_000
	cancelledWaitsMax = 64    // cancelled waits that a session remembers
	HoldersMax        = 1_000 // holders of a semaphore, and as many waiters

	QueuesMax       = 1_000
	MessageMax      = 32 << 10
	MessagesMax     = 100_000
	MessagesDefault = 10_000
	QueueBytes      = 16 << 20 // bytes of the messages in a queue
	SubscribersMax  = 100
	SendersMax      = 100   // senders that a receiver can name
	RepeatsKept     = 1_000 // idempotency keys that a queue remembers
	VisibleDefault  = 30 * time.Second
	deleteBatchMax  = 2_000

	ResourcesMax = 16
	BankersMax   = 200 // processes with a claim

	AccountsMax    = 10_000 // users and peers with a quota or with counted usage
	accountNameMax = NameMax + len(UserAccount)

	ArenasMax = 100
	BlocksMax = 500 // in one arena

	TasksMax            = 20_000 // that have not ended
	TasksAtOnce         = 1_000  // in one op
	TogetherMax         = 100    // ends of attempts, or submissions, in one op
	TasksRemembered     = 10_000 // ended tasks that are remembered
	ArgsMax             = 16 << 10
	ResultMax           = 24 << 10
	ErrorMax            = 4 << 10
	NotesMax            = 8 // of an attempt
	NoteMax             = 1 << 10
	ProgramMax          = 60 << 10
	WordsMax            = 1_000 // words of a command line, and variables
	AfterMax            = 100
	AfterBatchesMax     = 1_000
	similarityHashesMax = 4
	ReadsMax            = 100
	ResultsMax          = 1_000 // results that can be used again
	cacheKeyMax         = 64
	CPUsMax             = 4_096
	RetriesMax          = 100
	PriorityMax         = 1_000_000
	LostMax             = 5 // lost attempts after which a task fails, because it may be the reason why peers die
	WhyMax              = 200
	initialBackoff      = time.Second // pause after a failed attempt; it doubles with each further one
	backoffMax          = time.Minute
	ProcessesMax        = 1_000 // living and zombies
	// ProcessesKept is the number of ended processes that stay in the table. It is small, because each op reads the
	// whole table.
	ProcessesKept = 20

	readyPerList = 64 // tasks that View.Work returns from each list of ready tasks

	idsPerOpMax = 1_000
)

// checkName returns the error of an invalid name.
func checkName(op, name string) error { return checkRunes(op, name, frozen.IsPrint) }

// checkReference is like checkName, for a name that the op only looks up. Releases up to 0.7.0 have stored all names
// that their compiler could print.
func checkReference(op, name string) error {
	return checkRunes(op, name, func(r rune) bool { return frozen.IsPrint(r) || !frozen.IsAssigned(r) })
}

func checkRunes(op, name string, isAllowed func(rune) bool) error {
	if name == "" || len(name) > NameMax || !utf8.ValidString(name) {
		return fault.New(op, fault.Invalid, "a name has 1 to %d bytes of UTF-8", NameMax)
	}
	for _, r := range name {
		if !isAllowed(r) {
			return fault.New(op, fault.Invalid, "a name has only what can be printed")
		}
	}
	return nil
}

func checkTTL(op string, ttl int64) error {
	if ttl < int64(TTLMin) || ttl > int64(TTLMax) {
		return fault.New(op, fault.Invalid, "a time from %v to %v", TTLMin, TTLMax)
	}
	return nil
}

func limitError(op string, limit int, unit string) error {
	return fault.New(op, fault.Quota, "at most %d %s", limit, unit)
}
