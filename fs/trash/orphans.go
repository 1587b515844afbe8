package trash

import "dfs/fs/meta"

// Unreaped returns the bytes of the orphans that have come from the trash, and with others set also those of the other
// orphans. It stops counting when it has enough. An orphan that has been written since it left the trash is open, and
// will not be freed soon, so it does not count.
func Unreaped(v *meta.Image, enough int64, others bool) (bytes int64, err error) {
	for after, looks := meta.Ino(0), 0; bytes < enough && looks < orphansMax; looks += page {
		orphans, err := v.Orphans(after, page)
		if err != nil || len(orphans) == 0 {
			return bytes, err
		}
		for _, ino := range orphans {
			since, err := v.NamelessSince(ino)
			if err != nil {
				return 0, err
			}
			if since == 0 && !others {
				continue
			}
			st, err := v.Stat(ino)
			if err != nil {
				return 0, err
			}
			if since == 0 || st.DataGen <= since {
				bytes += bytesOf(st) + entryBytes
			}
		}
		after = orphans[len(orphans)-1]
	}
	return bytes, nil
}
