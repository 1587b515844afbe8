package meta

import "dfs/fs/extent"

// Unencrypted returns the pieces that are not encrypted. It reads up to scanLimit records after the cursor, and also
// returns the next cursor; done says that no records are left.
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

// asUnencrypted returns rec as a piece, and whether it needs encrypting. For a record of a stripe it reads the stripe,
// which alone has the key.
func (sc *relayoutExtentScanner) asUnencrypted(rec extentRecord) (ExtentNeedingRelayout, bool, error) {
	// These records are about to be deleted.
	if sc.file.IsOrphan() || sc.truncations.isDoomed(rec) || rec.isFarOnly() {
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
