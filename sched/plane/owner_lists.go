package plane

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	"dfs/net/wire"
)

// ownerListPrefix begins the name of a list whose tasks have the same accounts, and need the same CPUs and GPUs. So a
// limit stops all tasks of such a list or none. These lists sort after all others.
const ownerListPrefix = "\xff"

// ownerList returns the part of a list in which t waits while run limits are in use.
func (t *Task) ownerList(list string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x %x %d %d", t.Owner, t.Login, t.Needs().CPUs, t.GPUs))
	return fmt.Sprintf("%s%x%s", ownerListPrefix, sum[:12], list)
}

// splitReadyLists moves some of the tasks that were ready before the first run limit to their owners' lists.
func (m *stateMutator) splitReadyLists(schedule *Schedule) {
	if m.runLimits() == nil || !m.runState.isSplitting {
		return
	}

	left := reorderBatchMax
	for order := schedule.oldestOrderVersion; order <= schedule.orderVersion; order++ {
		keys, values := m.scanKeys(key(keyReady, order), nil, left)
		for i, k := range keys {
			if isOwnerList(k) {
				break
			}
			var t Task
			m.load(key(keyTask, trailingID(k)), &t)
			list, _ := t.readyListNames()
			m.delete(k)
			m.putRaw(t.readyKey(t.ownerList(list)), values[i])
			left--
		}
	}

	m.runState.isSplitting = left == 0
	m.save(key(keyRunLimits), m.runState)
	m.notifyTopic(TopicTasks)
}

// isOwnerList reports whether the key of a ready task belongs to an ownerList.
func isOwnerList(readyKey []byte) bool { return readyKey[readyListOffset] == ownerListPrefix[0] }

// Headroom has the CPUs and GPUs that the limits of a ready task's owner leave.
type Headroom struct {
	Owner      uint64 // the same for the tasks of an answer that share the headroom; 0: there is no limit
	CPUs, GPUs uint64
}

func (h *Headroom) fields(f *wire.FieldCodec) { wire.Uints(f, &h.Owner, &h.CPUs, &h.GPUs) }

// Fits reports whether h has room for needs in addition to planned.
func (h Headroom) Fits(needs, planned Resources) bool {
	return h.Owner == 0 || (!lacks(h.CPUs, needs.CPUs, planned.CPUs) && !lacks(h.GPUs, needs.GPUs, planned.GPUs))
}

// headroomFinder finds the headroom of the lists that View.Work reads.
type headroomFinder struct {
	view    View
	ledger  *Ledger
	byOwner map[[2]string]Headroom // by Owner and Login
	err     error
}

func (v View) newHeadroomFinder() *headroomFinder {
	finder := &headroomFinder{view: v, byOwner: map[[2]string]Headroom{}}
	finder.ledger = newLedger(finder.read)
	return finder
}

func (h *headroomFinder) read(k []byte, record encodable) {
	_, err := loadRecord(h.view.reader, k, record)
	h.err = cmp.Or(h.err, err)
}

// ofList returns the headroom for the list of a ready task, and reports whether a task of that list fits into it.
func (h *headroomFinder) ofList(readyKey []byte) (headroom Headroom, fits bool) {
	if !isOwnerList(readyKey) {
		return Headroom{}, true
	}

	var t Task
	h.read(key(keyTask, trailingID(readyKey)), &t)
	owner := [2]string{t.Owner, t.Login}
	headroom, isKnown := h.byOwner[owner]
	if !isKnown {
		headroom = headroomOf(h.ledger.Demands(&t), uint64(len(h.byOwner))+1)
		h.byOwner[owner] = headroom
	}
	return headroom, headroom.Fits(t.Needs(), Resources{})
}

func headroomOf(demands []Demand, owner uint64) Headroom {
	if len(demands) == 0 {
		return Headroom{}
	}

	const plenty = CPUsMax * TasksMax
	left := map[string]uint64{OfCPUs: plenty, OfGPUs: plenty}
	for _, d := range demands {
		left[d.Of] = min(left[d.Of], d.Most-min(d.Used, d.Most))
	}
	return Headroom{Owner: owner, CPUs: left[OfCPUs], GPUs: left[OfGPUs]}
}
