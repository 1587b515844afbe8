package disk

import (
	"bytes"
	"math"
	"testing"
)

// TestPreallocWriterGrowsFileRarelyAndTrims appends records. All of them must be there, the file must grow seldom, only
// zeros may follow the records, and Trim must remove those.
func TestPreallocWriterGrowsFileRarelyAndTrims(t *testing.T) {
	for _, limit := range []int64{math.MaxInt64, 300 << 10} {
		f, err := Dir(t.TempDir()).Open("f", true)
		if err != nil {
			t.Fatal(err)
		}

		var writer PreallocWriter
		var want []byte
		growths := 0
		lastSize := int64(0)
		for i := range 70 {
			record := bytes.Repeat([]byte{byte(i + 1)}, 4000)
			if err := writer.WriteAll(f, limit, int64(len(want)), record[:1000], record[1000:]); err != nil {
				t.Fatal(err)
			}
			want = append(want, record...)

			size, err := f.Size()
			if err != nil {
				t.Fatal(err)
			}
			if size != lastSize {
				growths++
			}
			lastSize = size
			if size > limit || size < int64(len(want)) {
				t.Fatalf("%d bytes after %d of at most %d", size, len(want), limit)
			}

			got := make([]byte, size)
			if _, err := f.ReadAt(got, 0); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, append(want[:len(want):len(want)], make([]byte, len(got)-len(want))...)) {
				t.Fatalf("after record %d the file is not the records and zeros", i)
			}
		}
		if growths != 2 {
			t.Errorf("the file grew %d times", growths)
		}

		if err := writer.Trim(f, int64(len(want))); err != nil {
			t.Fatal(err)
		}
		if size, _ := f.Size(); size != int64(len(want)) {
			t.Errorf("%d bytes are left of %d", size, len(want))
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
