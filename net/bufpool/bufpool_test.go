package bufpool

import "testing"

func TestGetReturnsExactLengthAndBoundedCapacity(t *testing.T) {
	for n := 0; n < 2*Max; n += 1 + n/50 {
		b := Get(n)
		if len(b) != n || cap(b) > 2*n+n/16 {
			t.Fatalf("%d bytes: length %d, capacity %d", n, len(b), cap(b))
		}
		Put(b)
	}
}

// An encrypted megabyte has 16 bytes more for every 4 KiB. It must not take the memory of two.
func TestEncryptedBlocksShareSizeClassWithPlainOnes(t *testing.T) {
	for _, n := range []int{128 << 10, 1 << 20, 4 << 20} {
		plain, _ := sizeClass(n)
		if sealed, _ := sizeClass(n + n/256); sealed != plain || plain == nil {
			t.Errorf("%d bytes", n)
		}
	}
}

func TestBuffersAreReused(t *testing.T) {
	for range 100 { // under the race detector a pool drops some
		b := Get(1 << 20)
		Put(b)
		if reused := TryGet(1<<20 - 100); reused != nil && &reused[0] == &b[0] {
			return
		}
	}
	t.Error("no buffer came back")
}

func TestPutIgnoresForeignSlices(t *testing.T) {
	foreign := make([]byte, 100<<10)
	Put(foreign)
	if b := Get(len(foreign)); &b[0] == &foreign[0] {
		t.Error("a slice that Get did not return was kept")
	}
}
