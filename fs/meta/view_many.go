package meta

// inodeScanGapMax is the distance between inode numbers up to which a scan is cheaper than a look-up.
const inodeScanGapMax = 8

// StatEach calls fn with each of the inodes and its position in inos, which must be in ascending order. It skips those
// that are gone. For many inodes it is several times faster than Stat, because it scans runs of similar numbers.
func (v *MaintenanceQueryView) StatEach(inos []Ino, fn func(i int, n Inode)) error {
	for i := 0; i < len(inos); {
		end := i + 1
		for end < len(inos) && inos[end]-inos[end-1] <= inodeScanGapMax {
			end++
		}

		if end-i < inodeScanGapMax || inos[i].InSnapshot() {
			for ; i < end; i++ {
				n, ok, err := v.r.readInode(inos[i])
				if err != nil {
					return err
				}
				if ok {
					fn(i, n)
				}
			}
			continue
		}

		err := scan(v.r, keyPrefix('i'), inodeKey(inos[i]), func(k, b []byte) (bool, error) {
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
