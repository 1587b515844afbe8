package plane

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
)

// answerTasks answers questions about tasks.
func (v View) answerTasks(ask Ask) (reply Reply, err error) {
	reply.Schedule, err = v.Schedule()
	if err != nil {
		return reply, err
	}

	switch ask.What {
	case AskTask:
		reply.Tasks = make([]Task, 1)
		reply.Tasks[0], err = v.Task(ask.Number)
		if err != nil || !ask.Variant {
			return reply, err
		}
		reply.Program, _, err = v.reader.Get(key(keyProgram, reply.Tasks[0].Batch))
		if err != nil {
			return reply, err
		}
		reply.Checkpoint, _, err = v.reader.Get(key(keyCheckpoint, ask.Number))
	case AskTasks:
		reply.Tasks, err = v.Tasks(ask.From, ask.limit()+1)
		if err == nil {
			reply.Tasks, reply.More = limitList(reply.Tasks, ask.limit(), taskSize)
		}
	case AskEnded:
		reply.Tasks, reply.More, err = v.Ended(ask.From, ask.limit())
	case AskWork:
		if ask == AskWholeQueue() {
			reply.Work, err = v.wholeQueue()
		} else {
			reply.Work, reply.More, err = v.Work(ask.Variant)
		}
		if err == nil {
			reply.Attempts, err = v.Attempts()
		}
		if err == nil {
			reply.Tasks, err = v.memberSlotUsage(reply.Work, reply.Attempts)
		}
		if err == nil {
			reply.Room, err = v.roomFacts(reply.Work, reply.Attempts)
		}
		if err == nil {
			reply.Bank, err = v.Bank()
		}
	}
	return reply, err
}

func taskSize(t Task) int {
	size := len(t.Args) + len(t.Result) + len(t.Error) + len(t.Label) + 200
	for _, note := range t.Notes {
		size += len(note)
	}
	return size
}

// Schedule returns the discipline and the counts of tasks.
func (v View) Schedule() (Schedule, error) {
	s := defaultSchedule()
	_, err := loadRecord(v.reader, key(keySchedule), &s)
	return s, err
}

// Task returns a task. Its error is of kind fault.NotExist.
func (v View) Task(id uint64) (t Task, err error) {
	return t, loadExisting(v.reader, key(keyTask, id), &t, "task")
}

// Tasks returns at most limit tasks whose id is at least the given one, in the order of their submission.
func (v View) Tasks(from uint64, limit int) (tasks []Task, err error) {
	err = forEachRecord(v.reader, key(keyTask), key(keyTask, from), limit, func(t *Task) bool {
		tasks = append(tasks, *t)
		return true
	})
	return tasks, err
}

// Ended returns the newest ended tasks, the latest last. If the bound "before" is not 0, it returns only tasks whose
// End is below that bound. The second result reports whether there are older tasks.
func (v View) Ended(before uint64, limit int) (tasks []Task, more bool, err error) {
	var ids []uint64
	if err := v.reader.Scan(key(keyEnded), nil, func(k, _ []byte) bool {
		endSeq := binary.BigEndian.Uint64(k[len(k)-16:])
		if before == 0 || endSeq < before {
			ids = append(ids, trailingID(k))
		}
		return before == 0 || endSeq < before
	}); err != nil {
		return nil, false, err
	}

	size := 0
	for _, id := range slices.Backward(ids) {
		if len(tasks) == limit || size > answerBytesMax {
			more = true
			break
		}
		t, err := v.Task(id)
		if err != nil {
			return tasks, false, err
		}
		tasks = append(tasks, t)
		size += taskSize(t)
	}

	slices.Reverse(tasks)
	return tasks, more, nil
}

// End returns a number that grows with each ended task. It is 0 for a task that has not ended.
func (t *Task) End() uint64 { return t.endSeq }

// Work returns ready tasks in the order of the discipline, and reports whether it has left out any. The index of ready
// tasks has one list for each combination of runtime, member and peer to which tasks are bound; see also ownerList.
// Normally Work returns the first readyPerList tasks of each list.
//
// These first tasks may all be blocked by a lack of memory or of the bank's resources, while a later task could run. To
// find such a task, set scanAll. Work then reads the whole lists, and returns from each list up to readyPerList tasks
// for each combination of size, terminal and claims, and as many children of tasks.
//
// Work leaves out the tasks that must wait for their owner's run limits, and does not count that as leaving out.
func (v View) Work(scanAll bool) (work []Ready, more bool, err error) {
	var found []*Ready
	var from []byte
	finder := v.newHeadroomFinder()
	for {
		var listPrefix []byte
		var headroom Headroom
		count := 0
		countByNeed := map[string]int{} // by need
		var decodeErr error
		err := v.reader.Scan(key(keyReady), from, func(k, b []byte) bool {
			switch prefix := k[:len(k)-16]; {
			case listPrefix == nil:
				listPrefix = bytes.Clone(prefix)
				var fits bool
				if headroom, fits = finder.ofList(k); !fits {
					return false
				}
			case !bytes.Equal(listPrefix, prefix):
				return false
			case count == readyPerList:
				more = true
				return false
			}

			var r Ready
			if decodeErr = decode(b, &r); decodeErr != nil {
				return false
			}
			if scanAll {
				need := fmt.Sprint(r.Runtime, r.Memory, r.Terminal, r.Claims, r.CPUs, r.Parent != 0)
				countByNeed[need]++
				if countByNeed[need] > readyPerList {
					more = true
					return true
				}
			} else {
				count++
			}

			r.sortKey = readySortKey(k)
			r.Headroom = headroom
			found = append(found, &r)
			return true
		})

		if err := cmp.Or(err, decodeErr, finder.err); err != nil {
			return nil, false, err
		}
		if listPrefix == nil {
			break
		}

		// Continue with the next list: this key comes after all keys of the present one.
		from = append(listPrefix[:len(listPrefix)-1], nameTerminator+1)
	}
	return sortReady(found), more, nil
}

// wholeQueue returns all ready tasks in the order of the discipline. They have only the fields that decide their turn.
func (v View) wholeQueue() ([]Ready, error) {
	var found []*Ready
	var decodeErr error
	err := v.reader.Scan(key(keyReady), nil, func(k, b []byte) bool {
		var r Ready
		decodeErr = decode(b, &r)
		r = Ready{ID: r.ID, Runtime: r.Runtime, CPUs: r.CPUs, Terminal: r.Terminal, sortKey: readySortKey(k)}
		found = append(found, &r)
		return decodeErr == nil
	})
	return sortReady(found), cmp.Or(err, decodeErr)
}

// readySortKey returns the key of a ready task without the name of its list.
func readySortKey(k []byte) []byte { return slices.Concat(k[2:readyListOffset], k[len(k)-16:]) }

// sortReady returns the tasks in the order of the discipline. It sorts pointers, because a Ready is large.
func sortReady(tasks []*Ready) (work []Ready) {
	slices.SortFunc(tasks, func(a, b *Ready) int { return bytes.Compare(a.sortKey, b.sortKey) })
	work = slices.Grow(work, len(tasks))
	for _, r := range tasks {
		work = append(work, *r)
	}
	return work
}

// Attempts returns the running attempts by id.
func (v View) Attempts() (attempts []Attempt, err error) {
	err = forEachRecord(v.reader, key(keyAttempt), nil, TasksMax, func(a *Attempt) bool {
		attempts = append(attempts, *a)
		return true
	})
	return attempts, err
}
