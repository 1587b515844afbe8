package datadir

// cacheReserve is the number of free bytes that the cache leaves. It is above DiskReserve, so that the cache gives way
// before the block store refuses replicas.
const cacheReserve = 2 * DiskReserve

// SpareForCache returns how many more bytes the cache may take on its disk; less than 0 if it has taken too many.
func (d *Dir) SpareForCache() int64 {
	free, err := d.Free("cache")
	if err != nil {
		return 0
	}
	return free - cacheReserve
}
