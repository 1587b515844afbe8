package jail

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Process 1 of a sandbox has no Go runtime (first_linux.go), so it cannot build a path or an error message. The runner
// does that for it: it writes a script of system calls, and process 1 only makes them. If a call fails, process 1
// reports the number of the step, and the runner explains it.

// syscallStep is a system call of a script, as process 1 reads it.
type syscallStep struct {
	args            [6]uintptr
	nr              uint16
	addressArgs     uint8             // bit i: args[i] is an offset in the data, and the call gets the address
	cellArgs        uint8             // bit i: args[i] is the offset of a cell, and the call gets its value
	toleratedErrnos [4]uint8          // errors that lead to nextOnError; any other error ends the sandbox
	result          syscallResultSlot // gets the result of a successful call; 0: none
	nextOnSuccess   uint32            // step after a successful call
	nextOnError     uint32
}

// Steps that are no system calls.
const (
	stopStep = 1<<16 - 1 - iota // ends a run of steps
	failStep                    // fails with the error args[0]
)

const anyError = 255 // in syscallStep.toleratedErrnos

// syscallScriptHeader precedes a script. The steps, the offsets of the pointers and the data follow in that order.
type syscallScriptHeader struct {
	stepCount, pointerCount, dataBytes uint32            // the sizes of the three parts
	programPID, connectorPID           syscallResultSlot // not positive if there is none
	sigchldFD                          syscallResultSlot // descriptor that reports SIGCHLD
	// descriptor that gets the program's connect calls; -1: there is none
	connectListenerFD int32
	// first of the steps that start the connector; 0: it cannot be started late
	connectorStep  uint32
	pendingCallsFD syscallResultSlot // becomes the connector's callsFD
	measureStep    uint32            // first of the steps that set freeBlocks
	freeBlocks     syscallResultSlot // see measureFreeBlocks
	childListFD    syscallResultSlot // descriptor that lists the children; only a bare sandbox must have one
	groupKillFD    syscallResultSlot // of a bare sandbox: descriptor of cgroup.kill, or -1
}

// syscallDataOffset is an offset in the data of a script. A cell is the offset of an int32 there, such as a descriptor.
type (
	syscallDataOffset uint32
	syscallResultSlot uint32
)

// syscallScript is a list of system calls with their data.
type syscallScript struct {
	syscallScriptHeader
	stepList       []syscallStep
	data           []byte
	pointerOffsets []syscallDataOffset // words of the data that are offsets; process 1 turns them into addresses

	nextStepError func(unix.Errno) error   // for the steps that are added next
	stepErrors    []func(unix.Errno) error // by step
}

func newScript() *syscallScript {
	const stepsCap, dataCap = 600, 16 << 10 // enough for most
	return &syscallScript{
		stepList:   make([]syscallStep, 0, stepsCap),
		stepErrors: make([]func(unix.Errno) error, 0, stepsCap),
		data:       make([]byte, 8, dataCap),
	} // no cell has the offset 0
}

// describe names the purpose of the steps that are added next, for their errors.
func (s *syscallScript) describe(purpose ...string) {
	s.nextStepError = func(errno unix.Errno) error { return fmt.Errorf("%s: %w", strings.Join(purpose, " "), errno) }
}

// putBytes adds bytes to the data.
func (s *syscallScript) putBytes(b []byte) syscallDataOffset {
	s.data = append(s.data, make([]byte, -len(s.data)&7)...)
	offset := len(s.data)
	s.data = append(s.data, b...)
	return syscallDataOffset(offset)
}

// bytesOf returns the memory of values that contain no pointers.
func bytesOf[T any](values ...T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(values))), len(values)*int(unsafe.Sizeof(values[0])))
}

// badStringOffset is the offset of a string that the kernel cannot take. No memory is there, so the call fails.
const badStringOffset = 1 << 55

// putString adds a string to the data, and returns its offset.
func (s *syscallScript) putString(text string) uintptr {
	if strings.IndexByte(text, 0) >= 0 {
		return badStringOffset
	}
	offset := len(s.data)
	s.data = append(append(s.data, text...), 0)
	return uintptr(offset)
}

// putStrings adds a list of strings, as execve takes it.
func (s *syscallScript) putStrings(values ...string) syscallDataOffset {
	list := s.putBytes(make([]byte, 8*(len(values)+1)))
	for i, t := range values {
		s.setPointer(list+syscallDataOffset(8*i), s.putString(t))
	}
	return list
}

// setPointer makes the word at an offset a pointer to another offset.
func (s *syscallScript) setPointer(word syscallDataOffset, to uintptr) {
	binary.NativeEndian.PutUint64(s.data[word:], uint64(to))
	s.pointerOffsets = append(s.pointerOffsets, word)
}

// newCell adds a cell with a value.
func (s *syscallScript) newCell(value int32) syscallResultSlot {
	return syscallResultSlot(s.putBytes(bytesOf(value)))
}

// syscallStepHandle is a step that can still be changed.
type syscallStepHandle struct {
	script *syscallScript
	index  int
}

// call adds a system call. Its arguments are ints, strings, addresses and cells.
func (s *syscallScript) call(nr uint16, args ...any) syscallStepHandle {
	i := len(s.stepList)
	step := syscallStep{nr: nr, nextOnSuccess: uint32(i + 1), nextOnError: uint32(i + 1)}
	for n, arg := range args {
		switch arg := arg.(type) {
		case int:
			step.args[n] = uintptr(arg)
		case string:
			step.args[n] = s.putString(arg)
			step.addressArgs = step.addressArgs | 1<<n
		case syscallDataOffset:
			step.args[n] = uintptr(arg)
			step.addressArgs = step.addressArgs | 1<<n
		case syscallResultSlot:
			step.args[n] = uintptr(arg)
			step.cellArgs = step.cellArgs | 1<<n
		default:
			panic("jail: a system call cannot take this type")
		}
	}
	s.stepList = append(s.stepList, step)
	s.stepErrors = append(s.stepErrors, s.nextStepError)
	return syscallStepHandle{s, i}
}

// sendMessage adds a call of sendmsg. Its control message is in the data already.
func (s *syscallScript) sendMessage(
	socket int, content []byte, control syscallDataOffset, controlSize int,
) syscallStepHandle {
	iov := s.putBytes(bytesOf(0, uint64(len(content))))
	s.setPointer(iov, uintptr(s.putBytes(content)))
	message := s.putBytes(bytesOf[uint64](0, 0, 0, 1, 0, uint64(controlSize), 0)) // struct msghdr
	s.setPointer(message+16, uintptr(iov))
	s.setPointer(message+32, uintptr(control))
	return s.call(unix.SYS_SENDMSG, socket, message, unix.MSG_NOSIGNAL)
}

// fail adds a step that always fails.
func (s *syscallScript) fail(errno unix.Errno) { s.call(failStep, int(errno)) }

// storeResultIn stores the result of the call in c, which it returns.
func (h syscallStepHandle) storeResultIn(c syscallResultSlot) syscallResultSlot {
	h.script.stepList[h.index].result = c
	return c
}

// result returns a new cell for the result of the call. The cell has -1 until the call succeeds.
func (h syscallStepHandle) result() syscallResultSlot { return h.storeResultIn(h.script.newCell(-1)) }

// tolerate lets the script continue after up to four errors of the call; without arguments, after any error.
func (h syscallStepHandle) tolerate(errors ...unix.Errno) syscallStepHandle {
	if len(errors) == 0 {
		errors = []unix.Errno{anyError}
	}
	for i, e := range errors {
		h.script.stepList[h.index].toleratedErrnos[i] = uint8(e)
	}
	return h
}

// onFailureJumpHere makes the script continue with the step that is added next, after a tolerated error of the call.
func (h syscallStepHandle) onFailureJumpHere() {
	h.script.stepList[h.index].nextOnError = uint32(len(h.script.stepList))
}

// onSuccessJumpHere makes the script continue with the step that is added next, after the call has succeeded. The child
// of a clone call continues with the step after the call.
func (h syscallStepHandle) onSuccessJumpHere() {
	h.script.stepList[h.index].nextOnSuccess = uint32(len(h.script.stepList))
}

// encode returns the script as process 1 reads it.
func (s *syscallScript) encode() [][]byte {
	if len(s.pointerOffsets)%2 != 0 { // keeps the data aligned
		s.setPointer(s.putBytes(make([]byte, 8)), 0)
	}
	s.syscallScriptHeader.stepCount = uint32(len(s.stepList))
	s.syscallScriptHeader.pointerCount = uint32(len(s.pointerOffsets))
	s.syscallScriptHeader.dataBytes = uint32(len(s.data))
	return [][]byte{bytesOf(s.syscallScriptHeader), bytesOf(s.stepList...), bytesOf(s.pointerOffsets...), s.data}
}
