package plane

import (
	"dfs/net/wire"
	"slices"
	"strings"
)

// Report describes the capacity of a peer. It travels by gossip, so it is a second or two old.
type Report struct {
	Peer      string
	Available bool   // the peer answers, is not being drained, and its sidecar takes tasks
	Slots     uint64 // tasks that it runs at once
	// Capacity is the number of tasks that the peer accepts. If tasks are short, Capacity exceeds Slots, so that a free
	// slot need not wait for a Take. Capacity is 0 while the peer is being drained.
	Capacity  uint64
	OtherLoad uint64 // thousandths of a CPU that are busy with other work than tasks
	Memory    uint64 // free bytes
	Runtimes  uint64 // bit n is set if it has Runtimes[n]; see also Unmounted and WholeSandbox
	Gate      string // HOST:PORT of its JSON protocol; "" if it has none

	TaskMemory TaskMemory `level:"24"`

	// Record does not travel by gossip. The sidecar reports its own, and the daemon answers with those of the log.
	Record MachineRecord `level:"28"`

	Proposer Proposer `level:"28"` // only in the answer to AskProposers
}

// Unmounted is a bit of Report.Runtimes: the peer has not mounted the drive. Earlier versions neither set nor read it.
const Unmounted = 1 << 31

// RootSquashed is a bit of Report.Runtimes: the peer is no admin, so its root has no rights on the drive. The bit does
// not travel: each daemon sets it from the roles in the log.
const RootSquashed = 1 << 24

// Draining reports whether the peer is being drained, so that its tasks have to run elsewhere.
func (w *Report) Draining() bool { return w.Slots > 0 && w.Capacity == 0 }

func (w *Report) fields(f *wire.FieldCodec) {
	wire.String(f, &w.Peer, OwnerMax)
	added := wayBackFields.when(w.TaskMemory != TaskMemory{}) |
		level28Fields.when(!w.Record.IsZero() || w.Proposer != Proposer{})
	added = boolWithAddedFields(f, &w.Available, added, wayBackFields|level28Fields)
	wire.String(f, &w.Gate, KeyMax)
	for _, v := range []*uint64{&w.Slots, &w.Capacity, &w.OtherLoad, &w.Memory, &w.Runtimes} {
		wire.Uints(f, v)
	}
	if added&wayBackFields != 0 {
		wire.Uints(f, &w.TaskMemory.Limit, &w.TaskMemory.UsedReserved, &w.TaskMemory.UsedByOthers)
	}
	if added&level28Fields != 0 {
		w.Record.fields(f)
		w.Proposer.fields(f)
	}
}

// Has reports whether the peer has a runtime. It is true for the empty runtime of a confidential task.
func (w *Report) Has(runtime string) bool {
	runtime, trusting := strings.CutSuffix(runtime, ForTrusting)
	bits := w.Runtimes
	if trusting {
		bits |= bits >> trustingShift
	}
	i := slices.Index(Runtimes, runtime)
	return i < 0 || bits&(1<<i) != 0
}

// RuntimesOf returns the bits of runtimes for Report.Runtimes.
func RuntimesOf(names ...string) (bits uint64) {
	for i, n := range Runtimes {
		if slices.Contains(names, n) {
			bits |= 1 << i
		}
		if slices.Contains(names, n+ForTrusting) {
			bits |= 1 << (i + trustingShift)
		}
	}
	return bits
}

// EncodeReport encodes a report for the daemon.
func EncodeReport(w Report) []byte { return encode(&w) }

// DecodeReport is the inverse of EncodeReport. Its error is of kind fault.Invalid.
func DecodeReport(b []byte) (w Report, err error) { return w, decode(b, &w) }
