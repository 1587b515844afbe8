package banker

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// digits returns 7, 4, 3 for "743".
func digits(s string) []int64 {
	v := make([]int64, len(s))
	for i, d := range s {
		v[i] = int64(d - '0')
	}
	return v
}

func processIDs(prefix string, from, n int) (ids []string) {
	for i := range n {
		ids = append(ids, prefix+string(rune('0'+from+i)))
	}
	return ids
}

// newTestBank makes a bank of processes with claims and allocations.
func newTestBank(t *testing.T, total []int64, ids []string, claims, held [][]int64) *Bank {
	t.Helper()
	b, err := New(total)
	if err != nil {
		t.Fatal(err)
	}
	for i, id := range ids {
		if err := b.Register(id, claims[i], held[i]); err != nil {
			t.Fatal(id, err)
		}
	}
	return b
}

func digitVectors(texts ...string) (vectors [][]int64) {
	for _, v := range texts {
		vectors = append(vectors, digits(v))
	}
	return vectors
}

// newTextbookBank returns the snapshot in OSC: Silberschatz, Galvin, Gagne, Operating System Concepts, 10th edition,
// section 8.6.3.
func newTextbookBank(t *testing.T) *Bank {
	t.Helper()
	return newTestBank(t, []int64{10, 5, 7}, processIDs("P", 0, 5), digitVectors("753", "322", "902", "222", "433"),
		digitVectors("010", "200", "302", "211", "002"))
}

func checkSafeOrders(t *testing.T, b *Bank, orders ...string) {
	t.Helper()
	for _, order := range orders {
		if err := b.Verify(strings.Split(order, ",")); err != nil {
			t.Errorf("%s: %v", order, err)
		}
	}
	found, safe := b.Safe()
	if !safe {
		t.Fatal("unsafe")
	}
	if err := b.Verify(found); err != nil {
		t.Errorf("its own order %v: %v", found, err)
	}
}

func checkRequest(t *testing.T, b *Bank, id, amount string, wantOutcome Outcome) {
	t.Helper()
	if got, err := b.Request(id, digits(amount)); got != wantOutcome || err != nil {
		t.Errorf("%s requests %s: %v, %v; want %v", id, amount, got, err, wantOutcome)
	}
}

// Source: OSC, section 8.6.3.
func TestSafeSequenceMatchesTextbookExample(t *testing.T) {
	b := newTextbookBank(t)
	for i, want := range digitVectors("743", "122", "600", "011", "431") {
		if got := b.Processes()[i].Need(); !slices.Equal(got, want) {
			t.Errorf("need of P%d: %v, want %v", i, got, want)
		}
	}
	if !slices.Equal(b.Available(), digits("332")) {
		t.Errorf("available %v", b.Available())
	}

	checkSafeOrders(t, b, "P1,P3,P4,P2,P0", "P1,P3,P4,P0,P2")
	if b.Verify([]string{"P0", "P1", "P2", "P3", "P4"}) == nil {
		t.Error("P0 cannot be first")
	}
}

// Source: OSC, section 8.6.3.
func TestGrantedRequestMatchesTextbookExample(t *testing.T) {
	b := newTextbookBank(t)
	checkRequest(t, b, "P1", "102", Granted)
	if !slices.Equal(b.Available(), digits("230")) {
		t.Errorf("available %v", b.Available())
	}
	checkSafeOrders(t, b, "P1,P3,P4,P0,P2")
}

// Source: OSC, section 8.6.3.
func TestWaitingAndDeniedRequestsMatchTextbookExample(t *testing.T) {
	b := newTextbookBank(t)
	checkRequest(t, b, "P1", "102", Granted)
	checkRequest(t, b, "P4", "330", Waits)
	before := b.Clone()
	checkRequest(t, b, "P0", "020", Denied)
	if !reflect.DeepEqual(b, before) {
		t.Errorf("the denied request changed the state: %+v, %+v", b, before)
	}
}

// Source: OSC, section 8.6.1.
func TestUnsafeRequestIsDeniedInTwelveUnitExample(t *testing.T) {
	claims, held := [][]int64{{10}, {4}, {9}}, [][]int64{{5}, {2}, {2}}
	b := newTestBank(t, []int64{12}, processIDs("P", 0, 3), claims, held)
	checkSafeOrders(t, b, "P1,P0,P2")
	checkRequest(t, b, "P2", "1", Denied)

	after := newTestBank(t, []int64{12}, processIDs("P", 0, 3), claims, [][]int64{{5}, {2}, {3}})
	if order, safe := after.Safe(); safe {
		t.Errorf("safe by %v", order)
	}
	if err := after.Verify([]string{"P1"}); err == nil || !strings.Contains(err.Error(), "1 of 3") {
		t.Errorf("only P1 can finish: %v", err)
	}
}

func TestUnsafeRequestIsDeniedInTenUnitExample(t *testing.T) { // Tanenbaum, Modern Operating Systems, deadlock chapter
	claims, held := [][]int64{{9}, {4}, {7}}, [][]int64{{3}, {2}, {2}}
	b := newTestBank(t, []int64{10}, []string{"A", "B", "C"}, claims, held)
	checkSafeOrders(t, b, "B,C,A")
	checkRequest(t, b, "A", "1", Denied)
	if _, safe := newTestBank(t, []int64{10}, []string{"A", "B", "C"}, claims, [][]int64{{4}, {2}, {2}}).Safe(); safe {
		t.Error("safe after A got one more")
	}
}

// textbookHolders is the snapshot of OSC 8.7.2 with the request of P2.
func textbookHolders(requestOfP2 string) []Holder {
	held := digitVectors("010", "200", "303", "211", "002")
	requests := digitVectors("000", "202", requestOfP2, "100", "002")
	var holders []Holder
	for i, id := range processIDs("P", 0, 5) {
		holders = append(holders, Holder{ID: id, Allocated: held[i], Request: requests[i]})
	}
	return holders
}

// Source: OSC, section 8.7.2.
func TestDetectFindsNoDeadlockInTextbookExample(t *testing.T) {
	deadlocked, finished := Detect(digits("000"), textbookHolders("000"))
	if len(deadlocked) != 0 || len(finished) != 5 {
		t.Errorf("deadlocked %v, finished %v", deadlocked, finished)
	}

	work := digits("000") // the order of the book
	for _, i := range []int{0, 2, 3, 1, 4} {
		h := textbookHolders("000")[i]
		if !allAtMost(h.Request, work) {
			t.Errorf("%s wants %v of %v", h.ID, h.Request, work)
		}
		addInto(work, h.Allocated)
	}
}

// Source: OSC, section 8.7.2.
func TestDetectFindsDeadlockInTextbookExample(t *testing.T) {
	deadlocked, finished := Detect(digits("000"), textbookHolders("001"))
	if !slices.Equal(deadlocked, processIDs("P", 1, 4)) || !slices.Equal(finished, []string{"P0"}) {
		t.Errorf("deadlocked %v, finished %v", deadlocked, finished)
	}
}
