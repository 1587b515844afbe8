package alloc

import (
	"cmp"
	"slices"
	"strconv"
)

// Unit is the unit in which texts and pictures show sizes. The zero value shows plain numbers.
type Unit struct {
	Name string // such as K
	Size int64  // such as 1024
}

// Text writes n in the unit. It never rounds: if n is no multiple of a quarter of the unit, it stays a plain number.
func (u Unit) Text(n int64) string {
	if u.Size < 4 || n == 0 || n%(u.Size/4) != 0 {
		return strconv.FormatInt(n, 10)
	}
	return strconv.FormatFloat(float64(n)/float64(u.Size), 'f', -1, 64) + u.Name
}

// AddressText writes an address in r.Unit. With a unit, the single bytes between the regions of a Fit do not count,
// unless an alignment depends on them.
func (r *Replay) AddressText(address int64) string {
	if f, ok := r.allocator.(*Fit); ok && r.Unit.Size > 0 && f.opts.Align == 1 {
		gaps, _ := slices.BinarySearchFunc(f.regions, address, func(b Block, at int64) int {
			return cmp.Compare(b.End(), at)
		})
		address -= int64(gaps)
	}
	return r.Unit.Text(address)
}
