package lock

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

const (
	modelBytes  = 24 // bytes of the model's file; the last one stands for all bytes after it
	modelOwners = 5
)

// ownerOf returns the owner with a number, in one of two sessions.
func ownerOf(id int) Owner { return Owner{1 + uint64(id)%2, uint64(id)} }

// byteModel is the expected state of a table, byte by byte: the lock of each owner on each byte, and the queue.
type byteModel struct {
	bytes [2][modelOwners][modelBytes]byte // by kind; 0, 'r' or 'w'
	waits []Waiter
}

func kindOf(whole bool) int {
	if whole {
		return 1
	}
	return 0
}

func modeOf(l Lock) byte {
	if l.Write {
		return 'w'
	}
	return 'r'
}

func (m *byteModel) canGrant(l Lock) bool {
	for o := range modelOwners {
		for i := l.From; i < min(l.End, modelBytes); i++ {
			if b := m.bytes[kindOf(l.Whole)][o][i]; o != int(l.Owner.ID) && b != 0 && (b == 'w' || l.Write) {
				return false
			}
		}
	}
	return true
}

func (m *byteModel) set(l Lock, mode byte) {
	for i := l.From; i < min(l.End, modelBytes); i++ {
		m.bytes[kindOf(l.Whole)][l.Owner.ID][i] = mode
	}
}

func (m *byteModel) ownerHoldsLock(l Lock) bool {
	return m.bytes[kindOf(l.Whole)][l.Owner.ID] != [modelBytes]byte{}
}

// blocksWaiter reports whether one of the requests waits for a lock that the session holds.
func (m *byteModel) blocksWaiter(session uint64, waits []Waiter) bool {
	return slices.ContainsFunc(waits, func(w Waiter) bool {
		return slices.ContainsFunc(m.heldLocks(), func(h Lock) bool {
			return h.Owner.Session == session && h.ConflictsWith(w.Lock)
		})
	})
}

// grantWaiters grants the first request that can be granted. After each grant it restarts at the head of the queue.
func (m *byteModel) grantWaiters() (ids []uint64) {
next:
	for i, w := range m.waits {
		if !m.canGrant(w.Lock) {
			continue
		}
		if w.Polite && !m.ownerHoldsLock(w.Lock) && !m.blocksWaiter(w.Owner.Session, m.waits[:i]) &&
			slices.ContainsFunc(m.waits[:i], func(a Waiter) bool { return a.ConflictsWith(w.Lock) }) {
			continue
		}
		m.set(w.Lock, modeOf(w.Lock))
		m.waits = slices.Delete(m.waits, i, i+1)
		ids = append(ids, w.ID)
		goto next
	}
	return ids
}

// heldLocks returns the model's locks in the form of Table.Held.
func (m *byteModel) heldLocks() (all []Lock) {
	for k := range 2 {
		for o := range modelOwners {
			for i := 0; i < modelBytes; {
				j := i + 1
				for j < modelBytes && m.bytes[k][o][j] == m.bytes[k][o][i] {
					j++
				}
				if b := m.bytes[k][o][i]; b != 0 {
					l := Lock{Owner: ownerOf(o), Whole: k == 1, Write: b == 'w', From: uint64(i), End: uint64(j)}
					if j == modelBytes {
						l.End = EndOfAll
					}
					all = append(all, l)
				}
				i = j
			}
		}
	}
	slices.SortFunc(all, Lock.compare)
	return all
}

func randomLock(r *rand.Rand) Lock {
	l := Lock{
		Owner: ownerOf(r.IntN(modelOwners)),
		Whole: r.IntN(4) == 0,
		Write: r.IntN(2) == 0,
		From:  r.Uint64N(modelBytes - 1),
	}
	l.End = l.From + 1 + r.Uint64N(modelBytes-1-l.From)
	if r.IntN(4) == 0 {
		l.End = EndOfAll
	}
	if l.Whole {
		l.From = 0
		l.End = EndOfAll
	}
	return l
}

func idsOf(waiters []Waiter) (ids []uint64) {
	for _, w := range waiters {
		ids = append(ids, w.ID)
	}
	slices.Sort(ids)
	return ids
}

// Random requests produce the same locks, and wake the same requests, as a model that stores a lock per byte.
func TestTableMatchesByteModel(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 1))
	for range 100 {
		var table Table
		model := &byteModel{}
		for n := range uint64(150) {
			l := randomLock(r)
			var woken []Waiter
			var want []uint64
			switch r.IntN(6) {
			case 0, 1: // at once
				ok := model.canGrant(l)
				if ok {
					model.set(l, modeOf(l))
					want = model.grantWaiters()
				}
				var got bool
				if got, woken = table.TryLock(l); got != ok {
					t.Fatalf("take %+v: %v", l, got)
				}
			case 2: // waiting
				w := Waiter{Lock: l, ID: n, Polite: !model.ownerHoldsLock(l)}
				if l.Whole {
					model.set(l, 0)
				}
				model.waits = append(model.waits, w)
				want = model.grantWaiters()
				var ok bool
				ok, woken = table.LockOrQueue(w)
				if ok != slices.Contains(want, n) {
					t.Fatalf("ask %+v: %v", w, ok)
				}
				want = slices.DeleteFunc(want, func(id uint64) bool { return id == n })
			case 3:
				id := r.Uint64N(n + 1)
				isCanceled := func(w Waiter) bool { return w.ID == id && w.Owner.Session == l.Owner.Session }
				wantWaited := slices.ContainsFunc(model.waits, isCanceled)
				model.waits = slices.DeleteFunc(model.waits, isCanceled)
				want = model.grantWaiters()
				var waited bool
				if waited, woken = table.Cancel(l.Owner.Session, id); waited != wantWaited {
					t.Fatalf("cancel %d: %v", id, waited)
				}
			default:
				model.set(l, 0)
				want = model.grantWaiters()
				woken = table.Release(l.Owner, l.Whole, l.From, l.End)
			}

			slices.Sort(want)
			if got := idsOf(woken); !slices.Equal(got, want) {
				t.Fatalf("woken %v, want %v", got, want)
			}
			if want := model.heldLocks(); !slices.Equal(table.Held, want) {
				t.Fatalf("held\n%v, want\n%v", table.Held, want)
			}
			if !slices.EqualFunc(table.Waits, model.waits, func(a, b Waiter) bool { return a == b }) {
				t.Fatalf("waits\n%v, want\n%v", table.Waits, model.waits)
			}

			decoded, err := Decode(table.Append(nil))
			if err != nil || !slices.Equal(decoded.Held, table.Held) || !slices.Equal(decoded.Waits, table.Waits) {
				t.Fatalf("decoded %+v, %v", decoded, err)
			}
		}
	}
}

// exclusiveLock returns an exclusive range lock of owner id.
func exclusiveLock(id, from, end uint64) Lock {
	return Lock{Owner: Owner{1, id}, Write: true, From: from, End: end}
}

func sharedLock(id, from, end uint64) Lock {
	l := exclusiveLock(id, from, end)
	l.Write = false
	return l
}

// onOtherMount returns l with an owner on another mount.
func onOtherMount(l Lock) Lock {
	l.Owner.Session = 2
	return l
}

// Later readers on other mounts do not starve a waiting writer, as long as they wait for their locks, too.
func TestWritersDoNotStarve(t *testing.T) {
	var table Table
	table.TryLock(sharedLock(1, 0, 10))
	if ok, _ := table.LockOrQueue(Waiter{Lock: exclusiveLock(2, 0, 10), ID: 2, Polite: true}); ok {
		t.Fatal("granted beside a reader")
	}
	if ok, _ := table.LockOrQueue(Waiter{Lock: onOtherMount(sharedLock(3, 5, 6)), ID: 3, Polite: true}); ok {
		t.Fatal("a reader went ahead of the writer")
	}
	if ok, _ := table.LockOrQueue(Waiter{Lock: sharedLock(4, 20, 30), ID: 4, Polite: true}); !ok {
		t.Fatal("a lock on other bytes had to wait")
	}

	if got := idsOf(table.Release(Owner{1, 1}, false, 0, EndOfAll)); !slices.Equal(got, []uint64{2}) {
		t.Fatalf("woken %v", got)
	}
	if got := idsOf(table.Release(Owner{1, 2}, false, 0, EndOfAll)); !slices.Equal(got, []uint64{3}) {
		t.Fatalf("woken %v", got)
	}
}

// An owner that holds a lock does not wait behind a request that waits for this lock.
func TestHolderDoesNotWaitBehindItsWaiters(t *testing.T) {
	var table Table
	table.TryLock(sharedLock(1, 0, 10))
	table.LockOrQueue(Waiter{Lock: exclusiveLock(2, 0, 20), ID: 2, Polite: true})
	if ok, _ := table.LockOrQueue(Waiter{Lock: exclusiveLock(1, 10, 20), ID: 3}); !ok {
		t.Fatal("the holder waits for a request that waits for it")
	}
}

// A program that holds a lock may wait for its child, which asks for a lock, too. Neither a request that waits for the
// program's lock, nor a request behind that one, may block the child.
func TestChildDoesNotWaitBehindWaitersOfItsParent(t *testing.T) {
	var table Table
	table.TryLock(sharedLock(1, 0, 10))
	table.LockOrQueue(Waiter{Lock: onOtherMount(exclusiveLock(2, 5, 15)), ID: 2, Polite: true})
	if ok, _ := table.LockOrQueue(Waiter{Lock: onOtherMount(exclusiveLock(3, 12, 20)), ID: 3, Polite: true}); ok {
		t.Fatal("a request overtook an earlier one")
	}

	for id, l := range []Lock{sharedLock(4, 0, 10), sharedLock(5, 16, 18)} {
		if ok, _ := table.LockOrQueue(Waiter{Lock: l, ID: 4 + uint64(id), Polite: true}); !ok {
			t.Fatalf("%+v waits for a request that waits for its parent", l)
		}
	}
}

// Converting a flock releases it first. The new one is granted after the requests that waited for the old one.
func TestConvertedFlockQueuesBehindWaiters(t *testing.T) {
	flock := func(id uint64, write bool) Lock {
		return Lock{Owner: Owner{1, id}, Whole: true, Write: write, End: EndOfAll}
	}
	var table Table
	table.TryLock(flock(1, false))
	table.TryLock(flock(2, false))
	table.LockOrQueue(Waiter{Lock: flock(3, true), ID: 3, Polite: true})

	if ok, _ := table.LockOrQueue(Waiter{Lock: flock(1, true), ID: 4}); ok {
		t.Fatal("exclusive lock granted beside the lock of owner 2")
	}
	if got := idsOf(table.Release(Owner{1, 2}, true, 0, EndOfAll)); !slices.Equal(got, []uint64{3}) {
		t.Fatalf("woken %v", got)
	}
	if got := idsOf(table.Release(Owner{1, 3}, true, 0, EndOfAll)); !slices.Equal(got, []uint64{4}) {
		t.Fatalf("woken %v", got)
	}
}

// The end of a session frees all its locks.
func TestDropSessionFreesItsLocks(t *testing.T) {
	var table Table
	a, b := exclusiveLock(1, 0, 10), exclusiveLock(1, 0, 10)
	b.Owner.Session = 2
	table.TryLock(a)
	table.LockOrQueue(Waiter{Lock: b, ID: 7, Polite: true})
	if got := table.DropSession(1); len(got) != 1 || got[0].ID != 7 || !slices.Equal(table.Held, []Lock{b}) {
		t.Fatalf("%v, then %+v", got, table)
	}
	table.DropSession(2)
	if !table.Empty() {
		t.Fatalf("%+v", table)
	}
}

func TestInvalidTablesAreRefused(t *testing.T) {
	invalidTables := []Table{
		{Held: []Lock{exclusiveLock(1, 5, 5)}},
		{Held: []Lock{exclusiveLock(1, 0, 5), exclusiveLock(1, 4, 6)}},
		{Held: []Lock{exclusiveLock(1, 0, 5), exclusiveLock(1, 5, 6)}},
		{Held: []Lock{exclusiveLock(1, 7, 8), exclusiveLock(1, 5, 6)}},
		{Held: []Lock{{Whole: true, From: 1, End: EndOfAll}}},
		{Held: []Lock{exclusiveLock(1, 0, EndOfAll+1)}},
		{Waits: []Waiter{{Lock: exclusiveLock(1, 9, 3)}}},
	}
	for _, table := range invalidTables {
		if got, err := Decode(table.Append(nil)); !errors.Is(err, fault.Invalid) {
			t.Errorf("%+v decoded to %+v, %v", table, got, err)
		}
	}
}

// A decoded table encodes to the same table, and stays valid after any operation.
func FuzzDecode(f *testing.F) {
	var table Table
	table.TryLock(exclusiveLock(1, 3, 9))
	table.TryLock(sharedLock(2, 11, EndOfAll))
	table.LockOrQueue(Waiter{Lock: exclusiveLock(3, 0, 100), ID: 9, Polite: true})
	f.Add(table.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		table, err := Decode(b)
		if err != nil {
			return
		}
		decoded, err := Decode(table.Append(nil))
		if err != nil || !reflect.DeepEqual(decoded, table) {
			t.Fatalf("%+v became %+v, %v", table, decoded, err)
		}

		table.TryLock(sharedLock(1, 2, 50))
		table.Release(Owner{1, 1}, false, 10, 20)
		table.DropSession(2)
		if err := table.check(); err != nil {
			t.Fatal(err)
		}
	})
}
