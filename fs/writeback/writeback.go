// Package writeback decides what happens to the bytes that programs write: when they leave the buffer, where they are
// stored, and which are committed together. It also tells readers on this mount which written bytes the replicated
// state does not have yet.
//
// It is a state machine with one File for each file. It has no goroutines, locks, clock or I/O. The caller reports
// events by calling methods of File. A Flush takes written bytes out of the File. It stores them at peers and commits
// them, in a series of actions such as "store these bytes" and "propose this op". fs/vfs carries out each action and
// passes its result to Step, which returns the next action. Package sim does the same with random faults. DESIGN.md
// lists the states and the invariants.
//
// Written bytes are grouped in several ways:
//   - A run is a range of consecutive written bytes, and a window is an aligned 4 MiB of the file (buffer.go).
//   - A changeSet has the runs, the size and the attributes that one flush will commit (file.go).
//   - A piece is a range of whole blocks around neighbouring runs (piece.go). It is placed, which means stored at
//     peers, and then committed.
//   - A Payload has the pieces that are placed by one write (payload.go).
//   - A chunk has the extents of a piece that are committed by one op (chunk.go).
//
// Appends are special, because other mounts may append to the same file. So appended bytes usually get their offset
// only at their commit. Until then they are called the tail.
//
// Three terms come from other packages. A view is a snapshot of the replicated state at one log index. A commit is
// released when all mounts have dropped the old state from their caches; from then on every view contains it
// (fs/coherence). A file is delegated while only this mount may change it (fs/delegate).
package writeback
