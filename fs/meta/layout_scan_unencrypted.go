package meta

import "dfs/fs/extent"

// Unencrypted checks up to scanLimit extents after a place, and returns those that are not encrypted. It also returns
// the place to continue.
func (v *StateView) Unencrypted(
	after ExtentScanCursor, scanLimit int,
) (list []ExtentNeedingRelayout, next ExtentScanCursor, done bool, err error) {
	next = after
	done = true
	scanner := relayoutExtentScanner{view: v}
	err = scan(v.r, keyPrefix('x'), extentKey(after.Ino, after.End+1), func(k, b []byte) (more bool, err error) {
		scanLimit--
		if scanLimit < 0 {
			done = false
			return false, nil
		}

		next = ExtentScanCursor{Ino: Ino(uint64At(k, 2)), End: int64(uint64At(k, 10))}
		rec, err := decodeRecord(next.End, b)
		if err != nil || rec.Location.IsSealed() {
			return err == nil, err
		}

		if err := scanner.loadFile(next.Ino); err != nil {
			return false, err
		}
		u, ok, err := scanner.asUnencrypted(rec)
		if ok {
			list = append(list, u)
		}
		return err == nil, err
	})
	return list, next, done, err
}

// asUnencrypted returns rec if its blocks are not encrypted. The records of a stripe do not tell that.
func (sc *relayoutExtentScanner) asUnencrypted(rec extentRecord) (ExtentNeedingRelayout, bool, error) {
	if sc.file.IsOrphan() || sc.truncations.isDoomed(rec) || rec.isFarOnly() { // they are deleted soon
		return ExtentNeedingRelayout{}, false, nil
	}
	m := extent.Map{rec.Extent}
	if err := sc.view.fillStripePeers(m); err != nil || m[0].Location.IsSealed() {
		return ExtentNeedingRelayout{}, false, err
	}
	refs, err := sc.view.refCount(rec)
	found := ExtentNeedingRelayout{
		Ino:         sc.file.Ino,
		Extent:      m[0],
		Layout:      sc.file.Layout,
		DelegatedTo: sc.file.DelegatedTo,
		Names:       refs,
	}
	return found, err == nil, err
}
