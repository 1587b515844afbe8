package disk

// preallocBytes is how many zeros are written ahead at once: room for some hundred small records, in about the time of
// one sync.
const preallocBytes = 256 << 10

var zeros [preallocBytes]byte

// PreallocWriter appends records to a file that is synced after each one, and now and then writes zeros behind them.
// The next records then overwrite allocated blocks, so their syncs need not update the file's metadata, such as its
// length: that is one disk write instead of two or more. A reader of the file must be able to tell zeros from records.
// The zero value has written nothing ahead.
type PreallocWriter struct{ zeroedTo int64 }

// WriteAll is f.WriteAll for bytes that are synced next. It writes no zeros beyond limit. After an error some of the
// zeros may have been written too.
func (w *PreallocWriter) WriteAll(f File, limit, off int64, parts ...[]byte) error {
	end := off
	for _, p := range parts {
		end += int64(len(p))
	}
	if end <= w.zeroedTo {
		return f.WriteAll(off, parts...)
	}
	to := max(end, min(end+preallocBytes, limit))
	if err := f.WriteAll(off, append(parts[:len(parts):len(parts)], zeros[:to-end])...); err != nil {
		return err
	}
	w.zeroedTo = to
	return nil
}

// Trim cuts off the zeros behind end, where the last record ends.
func (w *PreallocWriter) Trim(f File, end int64) error {
	if w.zeroedTo <= end {
		return nil
	}
	w.zeroedTo = 0
	return f.Truncate(end)
}
