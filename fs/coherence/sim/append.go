package sim

import (
	"encoding/binary"
	"fmt"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/coherence"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// One file is open on every mount, and all mounts append to it. Its records are numbered and one block long. Their
// place is known when their commit applies. Every read must show a beginning of the committed order.

var logBytes, logAttr = coherence.Bytes(logIno), coherence.Attr(logIno)

const logIno = firstIno // with Options.Appends

// The kernel does not put appended bytes into its pages. So the writer's own pages are as old as those of any other
// mount, and must be dropped, too (Data.Merged of an append). KeepOwnPages breaks this rule.

// appendRecord is one block of the file.
type appendRecord struct {
	number uint64 // unique
	index  uint64 // 0: not committed
}

// recordList is the content of the file.
type recordList []*appendRecord

func (call recordList) String() string { return fmt.Sprintf("%d records", len(call)) }

// pendingAppends is the records of one mount that are not committed yet.
type pendingAppends struct {
	records []*appendRecord
	busy    bool
	done    waitQueue
}

// applyAppend puts records at the end that the proposer saw, if that is still the end.
func (h *stateHistory) applyAppend(entry *logEntry) {
	c := entry.change
	index := entry.effect.Index
	old := h.versionAt(logAttr, index).records
	if len(old) != c.expectedEnd && !c.blind {
		entry.failed = true
		return
	}

	records := append(old[:c.expectedEnd:c.expectedEnd], c.records...) // a copy
	if len(records) < len(old) {
		records = append(records, old[len(records):]...)
	}
	for _, r := range c.records {
		r.index = index
	}
	h.appendOrder = append(h.appendOrder, c.records...)

	lastWriter := h.lastWriter[logIno]
	entry.effect.Data = append(entry.effect.Data, meta.DataChange{
		Ino:    logIno,
		Merged: !h.keepOwnPages || (lastWriter != 0 && lastWriter != c.session),
	})
	entry.effect.Attrs = append(entry.effect.Attrs, logIno)
	h.lastWriter[logIno] = c.session
	h.addVersion(blockKey{logIno, 0}, objectVersion{index: index, records: records})
	h.addVersion(logAttr, objectVersion{index: index, mtime: index, records: records})
	entry.objects = append(entry.objects, logBytes, logAttr)
}

// appendOp converts a change to an op.
func (m *realMachine) appendOp(c *change, now meta.Time) meta.Op {
	var id blockstore.ID
	binary.BigEndian.PutUint64(id[:], m.index+1)
	off := int64(c.expectedEnd) * blockstore.Size
	n := len(c.records)
	e := extent.Extent{Off: off, Span: blockstore.Span{Extent: id, Count: uint32(n)}}
	e.Location = placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{m.peer}}
	return meta.Commit{
		Ino:      c.ino,
		Extents:  []extent.Extent{e},
		Append:   true,
		AppendAt: off,
		End:      e.End(),
		Mtime:    now,
		Time:     now,
	}
}

// append stores a record until the file is flushed.
func (p *peer) append(r *appendRecord) {
	p.waitWhileFrozen()
	p.tail.records = append(p.tail.records, r)
}

// flushTail commits all waiting records of this mount at the end of the file. If another mount was faster, it tries
// again.
func (p *peer) flushTail() (entry *logEntry) {
	p.waitWhileFrozen()
	tail := &p.tail
	for tail.busy {
		p.sim.wait(&tail.done)
	}
	if len(tail.records) == 0 {
		return nil
	}

	tail.busy = true
	records := tail.records
	tail.records = nil
	for entry == nil || entry.failed {
		end := len(p.sim.history.versionAt(logAttr, p.applied).records)
		entry = p.propose(&change{
			kind:        opAppend,
			ino:         logIno,
			expectedEnd: end,
			records:     records,
			blind:       p.sim.opts.Break == BlindAppend,
		})
	}

	tail.busy = false
	p.sim.wakeAll(&tail.done)
	return entry
}

// append writes through a descriptor with O_APPEND and FOPEN_DIRECT_IO, and closes it.
func (c *client) append() {
	call := c.begin("append")
	k := c.kernel
	n := c.kernel.inodes[logIno]
	c.lastWriteNumber++
	r := &appendRecord{number: c.lastWriteNumber}

	k.sleepInTransit()
	k.peer.append(r)
	k.sleepInTransit()
	k.version++
	n.attrVersion = k.version
	n.invalid = true
	if c.chance(3) {
		c.sleep(c.between(0, 5*time.Millisecond))
	}

	k.sleepInTransit()
	entry := k.peer.flushTail()
	k.sleepInTransit()
	c.end(call, entry)
	if r.index == 0 {
		c.checker.fail("%v: closed, and not committed", call)
	}
	c.checker.raiseFloor(logBytes, r.index)
}

// readLog reads all records through the page cache. Bytes between the end of the page and the end of the file are
// zeros.
func (c *client) readLog() {
	call := c.begin("read all records")
	version, _ := c.kernel.attr(logIno)
	got, _ := c.kernel.read(logIno)
	records := got[0].records
	order := c.history.appendOrder
	size := len(c.history.versionAt(logAttr, version).records)
	if size > len(records) {
		c.checker.fail("%v: %d records and then zeros up to %d", call, len(records), size)
		size = len(records)
	}

	seen := map[uint64]bool{}
	for i, r := range records[:size] {
		if i >= len(order) || order[i] != r || seen[r.number] {
			c.checker.fail("%v: record %d is number %d, which was not committed there, or twice", call, i, r.number)
			break
		}
		seen[r.number] = true
	}

	if size > 0 {
		call.observations = append(call.observations, observation{logBytes, records[size-1].index, nil})
		if size < len(order) && order[size].index == records[size-1].index {
			c.checker.fail("%v: ends in the middle of a flush", call)
		}
	}
	c.end(call, nil)
}
