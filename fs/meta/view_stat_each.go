package meta

// inodeScanGapMax is the distance between inode numbers up to which a scan is cheaper than a look-up of each.
const inodeScanGapMax = 8

// StatEach calls fn with each of the inodes and its position in inos, which must be in ascending order. It skips those
// that are gone. For many inodes it is several times faster than Stat, because it scans runs of similar numbers.
func (v *StateView) StatEach(inos []Ino, fn func(i int, n Inode)) error {
	for first := 0; first < len(inos); {
		end := first + 1
		for end < len(inos) && inos[end].slot() == inos[first].slot() {
			end++
		}

		err := v.r.readInodes(inos[first:end], func(i int, n Inode) { fn(first+i, n) })
		if err != nil {
			return err
		}
		first = end
	}
	return nil
}

// readInodes is StatEach for inodes of one slot: all are live, or in the same snapshot, or directories of snapshots.
func (r *snapshotAwareReader) readInodes(inos []Ino, fn func(i int, n Inode)) error {
	switch slot := inos[0].slot(); {
	case slot.isSnapshot():
		return r.readSnapshotInodes(slot, inos, fn)
	case slot != snapshotDirSlot:
		return getInodes(r.stateReader, inos, fn)
	}

	for i, ino := range inos {
		n, found, err := r.readInode(ino)
		if err != nil {
			return err
		}
		if found {
			fn(i, n)
		}
	}
	return nil
}

// readSnapshotInodes is readInodes for the slot of a snapshot.
func (r *snapshotAwareReader) readSnapshotInodes(
	slot inoSlot, inos []Ino, fn func(i int, n Inode),
) error {
	s, found, err := r.snapshot(slot)
	if err != nil || !found {
		return err
	}

	// The history has the inodes under their live numbers.
	liveInos := make([]Ino, len(inos))
	for i, ino := range inos {
		liveInos[i] = LiveIno(ino)
	}
	atSnapshot, err := snapshotReader{r.logged, s.Number}.loadInodes(liveInos)
	if err != nil {
		return err
	}

	return getInodes(atSnapshot, liveInos, func(i int, n Inode) {
		if s.showInode(&n) {
			fn(i, n)
		}
	})
}

// getInodes is getInode for inodes in ascending order. It calls fn with those that exist, and their positions.
func getInodes(r stateReader, inos []Ino, fn func(i int, n Inode)) error {
	for i := 0; i < len(inos); {
		end := i + 1
		for end < len(inos) && inos[end]-inos[end-1] <= inodeScanGapMax {
			end++
		}

		// A short run does not pay for a scan.
		if end-i < inodeScanGapMax {
			for ; i < end; i++ {
				n, ok, err := getInode(r, inos[i])
				if err != nil {
					return err
				}
				if ok {
					fn(i, n)
				}
			}
			continue
		}

		err := scan(r, keyPrefix('i'), inodeKey(inos[i]), func(k, b []byte) (bool, error) {
			for ino := Ino(uint64At(k, 2)); i < end && inos[i] <= ino; i++ {
				if inos[i] == ino {
					n, err := decodeInode(ino, b)
					if err != nil {
						return false, err
					}
					fn(i, n)
				}
			}
			return i < end, nil
		})
		i = end
		if err != nil {
			return err
		}
	}
	return nil
}
